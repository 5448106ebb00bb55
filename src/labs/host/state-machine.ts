import { randomBytes } from "node:crypto";

/** The state machine is a list of the texts that clients have appended. */
export class StateMachine {
  texts: string[] = [];
  lastApplied = 0;
  /** The index of the last snapshot that it has made or restored. */
  snapshotIndex = 0;
  /** The clients that wait, by their commands. An index would not do: another entry may take it. */
  readonly waiting = new Map<string, () => void>();

  apply(index: number, command: string | null): void {
    if (index !== this.lastApplied + 1) {
      throw new Error(`host.apply got entry ${index}, but needs entry ${this.lastApplied + 1}`);
    }
    this.lastApplied = index;
    if (command === null) return;
    this.texts.push(command.slice(command.indexOf(" ") + 1));
    this.waiting.get(command)?.();
    this.waiting.delete(command);
  }

  snapshot(): string {
    this.snapshotIndex = this.lastApplied;
    return JSON.stringify(this.texts);
  }

  restore(index: number, state: string): void {
    this.texts = index === 0 ? [] : (JSON.parse(state) as string[]);
    this.lastApplied = index;
    this.snapshotIndex = index;
  }
}

/** A command begins with a random id, because two clients may append the same text. */
export function commandOf(text: string): string {
  return `${randomBytes(6).toString("hex")} ${text}`;
}
