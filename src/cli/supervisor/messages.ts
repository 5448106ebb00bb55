import { X509Certificate } from "node:crypto";
import { existsSync, readdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { readTextFileSync } from "../../common/system-text-file.ts";
import { messageOf } from "../../common/realms.ts";
import { certificateName } from "../../wire/tls/certificates.ts";
import { LineOutput, missingLines } from "../../server/line-output.ts";
import { clockTime, type LogLine, describeLine } from "../../server/log-line.ts";
import { pathCommand } from "../output/shell-path.ts";
import { shellWord } from "../../common/shell-word.ts";
import { paint, wantsColor } from "../output/terminal.ts";
import type { LocalCluster, NodeProcess } from "./local-cluster.ts";
import { withoutIgnored } from "../../storage/disk/ignored-files.ts";

const COLORS = ["cyan", "yellow", "magenta", "green", "blue"] as const;

/** Prints one line for each change of state, each node in its own colour. */
export class StatePrinter {
  readonly #color = wantsColor(process.stdout);
  readonly #output = LineOutput.of(process.stdout, (dropped) => `${missingLines(dropped)}\n`);
  readonly #names: readonly string[];

  constructor(names: readonly string[]) {
    this.#names = names;
  }

  /** Prints a line of a node's log in words, unless it is only for the JSON log. */
  logged(name: string, line: LogLine): void {
    const text = describeLine(line);
    if (text !== undefined) this.sayOf(name, text, line.time);
  }

  /** Prints a message about a node. */
  sayOf(name: string, text: string, timeMs: number = Date.now()): void {
    const style = COLORS[this.#names.indexOf(name) % COLORS.length] ?? "cyan";
    const width = Math.max(...this.#names.map((each) => each.length));
    const label = paint(this.#color, style, name.padEnd(width));
    const time = paint(this.#color, "dim", clockTime(timeMs));
    this.#output.write(`${time} ${label} ${text}\n`);
  }

  /** Prints a message about the whole cluster. */
  say(text: string): void {
    this.#output.write(`${text}\n`);
  }

  /** Prints the addresses, and commands to try, once there is a leader. */
  banner(
    leader: string,
    { directory, processes }: LocalCluster,
    endpoints: readonly string[],
    metrics: readonly string[],
    page: string | undefined,
  ): void {
    const kafka = processes.flatMap(({ kafkaAddress }) => kafkaAddress ?? []);
    this.say(
      [
        "",
        `  leader     ${paint(this.#color, "bold", leader)}`,
        `  endpoints  ${endpoints.join(",")}`,
        ...(kafka.length === 0 ? [] : [`  kafka      ${kafka.join(",")}`]),
        ...(metrics.length === 0 ? [] : [`  metrics    ${metrics.join(" ")}`]),
        ...(page === undefined ? [] : [`  web UI     ${page}`]),
        "",
        "  try, in another terminal:",
        `    cd ${shellWord(directory)}`,
        ...setupCommands(processes).map((command) => `    ${command}`),
        '    balsa append "hello, raft"',
        "    balsa tail -o start &",
        "    balsa cluster kill leader",
        "",
        "  Ctrl-C stops everything; the data stays",
        "",
      ].join("\n"),
    );
  }
}

/** Returns the commands that another terminal needs first: they set `PATH` and a TLS identity. */
export function setupCommands(processes: LocalCluster["processes"]): readonly string[] {
  const path = pathCommand();
  const commands = path === undefined ? [] : [path];
  const tls = processes[0]?.tls;
  if (tls === undefined) return commands;
  const { tlsCa, tlsCert, tlsKey } = clientOf(processes) ?? {
    ...tls,
    tlsCert: "CLIENT.crt",
    tlsKey: "CLIENT.key",
  };
  const files = Object.entries({ CA: tlsCa, CERT: tlsCert, KEY: tlsKey });
  const variables = files.map(([name, file]) => `BALSA_TLS_${name}=${shellWord(file)}`);
  return [...commands, `export ${variables.join(" ")}`];
}

/**
 * Returns the identity of a client whose certificate lies beside the authority's, or undefined if
 * there is none. A node's own certificate does not allow appends.
 */
export function clientOf([first]: LocalCluster["processes"]): NodeProcess["tls"] {
  if (first?.tls === undefined) return undefined;
  const { tlsCa } = first.tls;
  const client = clientIn(dirname(tlsCa));
  if (client === undefined) return undefined;
  return { tlsCa, tlsCert: `${client}.crt`, tlsKey: `${client}.key` };
}

/**
 * Returns the path, without its extension, of a client certificate in a `balsa certs` directory.
 * It prefers `admin`, because no other has rights without an access file.
 */
function clientIn(directory: string): string | undefined {
  const names = withoutIgnored(readdirSync(directory)).filter((name) => name.endsWith(".crt"));
  const paths = ["admin.crt", ...names.toSorted()].map((name) =>
    join(directory, name.slice(0, -4)),
  );
  return paths.find((path) => {
    if (!existsSync(`${path}.key`)) return false;
    try {
      const { subjectAltName } = new X509Certificate(readTextFileSync(`${path}.crt`));
      return certificateName(subjectAltName)?.kind === "client";
    } catch {
      // The file is not a certificate.
      return false;
    }
  });
}

/** Reports once that a file cannot be written, and once that it can be written again. */
export class WriteErrorReporter {
  readonly #path: string;
  readonly #say: (text: string) => void;
  #failing = false;

  constructor(path: string, say: (text: string) => void) {
    this.#path = path;
    this.#say = say;
  }

  failed(error: unknown): void {
    if (this.#failing) return;
    this.#failing = true;
    const reason = messageOf(error);
    this.#say(`cannot write ${this.#path} (${reason}); the nodes go on without it`);
  }

  succeeded(): void {
    if (this.#failing) this.#say(`${this.#path} is written again`);
    this.#failing = false;
  }
}
