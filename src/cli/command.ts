import { InvalidValue, parseInteger } from "../common/text/quantity.ts";
import type { ClusterConnection } from "./connection/cluster-connection.ts";
import { EXIT, Failure } from "./failure.ts";
import type { OutputFormat } from "./output/output.ts";

/**
 * One flag or positional. The parser, the help and the arguments' type are all derived from this.
 */
export interface Flag<T = unknown> {
  readonly describe: string;
  /** The one-letter form of the flag. */
  readonly alias?: string;
  /**
   * The section of the help that lists the flag. By default it is among the command's own flags.
   */
  readonly group?: string;
  /** `boolean` marks a flag without a value. All other flags take a text. */
  readonly type?: "boolean";
  readonly choices?: readonly string[];
  /** The hint for a value that is not among the choices. */
  readonly choiceHint?: string;
  /** Returns the values that the shell's completion offers. */
  readonly complete?: () => readonly string[];
  /** Converts the text to the flag's value. @throws InvalidValue */
  readonly read?: (text: string) => T;
  /** The text that an absent flag stands for. */
  readonly default?: string;
  /** The text that is assumed if the flag is given without a value, as in `--watch`. */
  readonly bare?: string;
  readonly required?: boolean;
  /**
   * Whether an empty text is allowed. By default it is refused, as it is probably an unset
   * variable.
   */
  readonly mayBeEmpty?: boolean;
  /** A positional that takes all remaining words, or a flag that may be given several times. */
  readonly many?: boolean;
  /** A positional that must stand after `--`, because its words may look like flags of Balsa. */
  readonly afterDashes?: boolean;
  /** Error message for a missing value, where the name alone does not explain it. */
  readonly missing?: string;
}

export type Flags = Readonly<Record<string, Flag>>;

type CamelCase<Name> = Name extends `${infer First}-${infer Rest}`
  ? `${First}${Capitalize<CamelCase<Rest>>}`
  : Name;

type ValueOf<F> = F extends { readonly type: "boolean" }
  ? boolean
  : F extends { readonly read: (text: string) => infer T }
    ? T
    : F extends { readonly choices: readonly (infer Choice)[] }
      ? Choice
      : string;

type ArgumentOf<F> = F extends { readonly many: true }
  ? readonly ValueOf<F>[]
  : F extends
        | { readonly type: "boolean" }
        | { readonly default: string }
        | { readonly required: true }
    ? ValueOf<F>
    : ValueOf<F> | undefined;

/** The name of the argument for a flag: `printAcks` for `--print-acks`. */
export function argumentName(flag: string): string {
  return flag.replaceAll(/-(.)/g, (_, letter: string) => letter.toUpperCase());
}

/** The arguments of an action. A command with the flag `--endpoints` also gets a connection. */
export type ArgumentsOf<F> = {
  readonly [Name in keyof F as CamelCase<Name>]: ArgumentOf<F[Name]>;
} & (F extends { readonly endpoints: Flag } ? { readonly connection: ClusterConnection } : unknown);

/** What every command has besides its own flags. */
export interface OutputArguments {
  /** `--json` is the same as `--write-out json`. */
  readonly writeOut: OutputFormat;
}

interface Documented {
  /** What a reader of `--help` wants to know beyond the summary and the flags. */
  readonly details?: string;
  /** Pairs of a command line and what it does. */
  readonly examples: readonly (readonly [string, string])[];
}

/** A flag or positional that has no effect with, or without, another one. */
export type Ignored<Name = string> = readonly [name: Name, when: "with" | "without", other: Name];

export interface Command extends Documented {
  /** These leave the result as the user meant it, and get a warning. */
  readonly ignores?: readonly Ignored[];
  /** These would give another result than the user meant, and get an error. */
  readonly refuses?: readonly Ignored[];
  readonly positionals: Flags;
  readonly flags: Flags;
  readonly run: (args: never) => Promise<void>;
}

/** Commands under one name, such as those of `cluster`. */
export interface CommandGroup {
  readonly summary: string;
  readonly details: string;
  readonly commands: Readonly<Record<string, CommandGroup | CommandEntry>>;
}

/** A command that is loaded when it is used. */
export interface CommandEntry {
  readonly summary: string;
  readonly alias?: string;
  readonly load: () => Promise<Command>;
}

/**
 * Defines a command; its name and summary are in `command-list.ts`. The module of a command is also
 * loaded for `--help`, so gRPC, the simulator and the node are imported when an action needs them.
 */
export function defineCommand<const P extends Flags = {}, const F extends Flags = {}>(
  command: Documented & {
    readonly positionals?: P;
    readonly flags?: F;
    readonly ignores?: readonly Ignored<NoInfer<keyof (P & F) & string> | "write-out" | "json">[];
    readonly refuses?: readonly Ignored<NoInfer<keyof (P & F) & string>>[];
    readonly run: (args: ArgumentsOf<P & F> & OutputArguments) => Promise<void>;
  },
): Command {
  return { positionals: {}, flags: {}, ...command };
}

/** Returns the error for a command line that cannot be understood. */
export function badUsage(message: string, hint: string): Failure {
  return new Failure(EXIT.badFlags, "INVALID_ARGUMENT", message, hint);
}

/** Returns a hint that points to the help of the command or group at `path`. */
export function helpHint(path: readonly string[]): string {
  return `see \`${["balsa", ...path].join(" ")} --help\``;
}

/** Returns a parser for a whole number. It accepts only digits, so neither `1e3` nor `0x10`. */
export function integer(least = 0): (text: string) => number {
  return (text) => {
    const value = parseInteger(text);
    if (value >= least) return value;
    throw new InvalidValue(`"${text}" is too small: at least ${least}`);
  };
}
