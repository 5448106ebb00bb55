import { execFile } from "node:child_process";
import { delimiter, dirname, resolve } from "node:path";
import { promisify } from "node:util";
import { type Command, forEachChild, parse, type SyntaxNode, type Word } from "unbash";
import { InvalidValue } from "../../common/text/quantity.ts";
import { BIN } from "../output/shell-path.ts";
import { shellWord } from "../../common/shell-word.ts";
import { checkSyntax, shellErrorIn } from "./bash-syntax.ts";
import { mentionsNode } from "../connection/project.ts";

/*
 * What a line of a Procfile gives to its node. `unbash` finds the parts of the line. The shell then
 * expands them in a dry run, with a report in place of the node. No program of the line runs.
 */

/** How the shell would start the node of a line. */
export interface NodeStart {
  /** The line, with `exec` where the node can replace the shell. */
  readonly command: string;
  readonly directory: string;
  /** `HOME` and the `BALSA_*` variables. */
  readonly environment: Readonly<Record<string, string>>;
  /** The words after `start`. */
  readonly words: readonly string[];
  /** Why the node may really get other values. Undefined if they are certain. */
  readonly doubt: string | undefined;
}

/** What decides a node's configuration. */
type NodeInput = Pick<NodeStart, "directory" | "environment" | "words">;

/** These commands change the shell itself, so the dry run executes them. */
const OF_THE_SHELL: ReadonlySet<string> = new Set(["cd", "export", "unset"]);
/** Commands before the node that do not change what it gets. */
const HARMLESS: ReadonlySet<string> = new Set([
  "echo",
  "exit",
  "mkdir",
  "sleep",
  "ulimit",
  "umask",
]);
/** Programs that pass the directory and the environment on. */
const PLAIN_WRAPPER = /(^|\/)(exec|env|node|npx|nice|nohup)$/;
/**
 * The options of those programs that pass both on, too. Others, such as `env -C`, may change them.
 */
const PLAIN_OPTION =
  /^(-[ny]|-?\d+|--(?!env-file|chdir|unset|ignore-env|workspace|prefix|call|require|import).+)$/;
const BALSA = /(^|\/)(balsa(\.js)?|cli\/main\.[jt]s)$/;
const ASSIGNMENT = /^[A-Za-z_]\w*=/;

/** The environment of the shell that runs a line. */
export function shellEnvironment(): NodeJS.ProcessEnv {
  // A Procfile may say `balsa start` even if the terminal's `PATH` lacks `balsa`.
  const path = [dirname(process.execPath), process.env["PATH"] ?? "", BIN].join(delimiter);
  return { ...process.env, PATH: path, BALSA_SUPERVISED: "1" };
}

/** Whether a command seems to run `balsa start`, also in a way that cannot be read. */
export function startsNode(command: string): boolean {
  return mentionsNode(command) || partsOf(parse(command)).some(isNode);
}

/**
 * Reads a command that the shell runs in `directory`.
 * @throws InvalidValue if the node's arguments cannot be determined
 */
export async function readNodeStart(command: string, directory: string): Promise<NodeStart> {
  const source = ({ pos, end }: SyntaxNode) => command.slice(pos, end);
  const { before, conditional, node, isLast } = splitAtNode(command);
  await checkSyntax(command, partsOf(parse(command)));

  const at = programIn(node);
  const wrappers = wordsOf(node).slice(0, at);
  const words = wordsOf(node).slice(at + 2);
  const open = words.find((word) => !isRepeatable(word));
  if (open !== undefined) {
    throw new InvalidValue(`\`${source(open)}\` has no value until the line runs`);
  }

  const steps = before.filter((part) => changesShell(part) && !conditional.has(part));
  const ofShell = node.prefix.filter((part) => part.type === "Assignment" && isRepeatable(part));
  const ofEnv = wrappers.filter((word) => ASSIGNMENT.test(word.text) && isRepeatable(word));
  const known = new Set<SyntaxNode>([...steps, ...ofShell, ...ofEnv]);
  const unknown = [...before, ...node.prefix, ...wrappers].find(
    (part) => !known.has(part) && !isHarmless(part),
  );

  const start = await dryRun(directory, {
    steps: steps.map(source),
    variables: [...ofShell.map(source), "/usr/bin/env", ...ofEnv.map(source)],
    words: words.map(source),
  });

  // The shell must not end before the node: the next start would find the directory in use.
  const { pos = 0, value = "" } = node.name ?? {};
  const needsExec = isLast && !["exec", "command", "eval"].includes(value);
  return {
    ...start,
    command: needsExec ? `${command.slice(0, pos)}exec ${command.slice(pos)}` : command,
    doubt: unknown ? `\`${source(unknown)}\` may change what the node gets` : start.doubt,
  };
}

/**
 * Reads a command without a shell, and leaves `$NAME` as it is. This is for a line that the user
 * has not asked to run: even a dry run would obey its variables, such as `LD_PRELOAD`.
 * @throws InvalidValue if the node's arguments cannot be determined
 */
export function literalNodeStart(command: string, directory: string): NodeInput {
  const { before, conditional, node } = splitAtNode(command);
  const at = programIn(node);
  const environment: Record<string, string> = { HOME: process.env["HOME"] ?? "" };
  const steps = before.filter((part) => changesShell(part) && !conditional.has(part));
  const folders = steps.flatMap((step) =>
    step.type === "Command" && step.name?.value === "cd" ? wordsOf(step).slice(-1) : [],
  );

  const setters = [...steps, ...node.prefix, ...wordsOf(node).slice(0, at)];
  for (const { type, pos, end } of setters.flatMap((part) => partsOf(part))) {
    if (type !== "Word" && type !== "Assignment") continue;
    const [, name, , value] = /^(BALSA_\w+)=(["']?)(.*)\2$/.exec(command.slice(pos, end)) ?? [];
    if (name !== undefined) environment[name] = value ?? "";
  }

  return {
    directory: resolve(directory, ...folders.map(({ value }) => value)),
    environment,
    words: wordsOf(node)
      .slice(at + 2)
      .map(({ value }) => value),
  };
}

interface SplitLine {
  /** The commands before the node. */
  readonly before: readonly SyntaxNode[];
  /** The commands after a `||`, which may not run. */
  readonly conditional: ReadonlySet<SyntaxNode>;
  readonly node: Command;
  readonly isLast: boolean;
}

function splitAtNode(command: string): SplitLine {
  const script = parse(command);
  const [error] = script.errors ?? [];
  if (error !== undefined) throw new InvalidValue(`the shell cannot read it: ${error.message}`);
  if (partsOf(script).filter(isNode).length > 1) throw new InvalidValue("it starts two nodes");

  const conditional = new Set<SyntaxNode>();
  const chain = script.commands.flatMap((statement): readonly SyntaxNode[] => {
    const { command: list, background } = statement;
    if (background) return [statement];
    if (list.type !== "AndOr") return [list];
    const or = list.operators.indexOf("||");
    if (or >= 0) for (const part of list.commands.slice(or + 1)) conditional.add(part);
    return list.commands;
  });

  for (const [at, part] of chain.entries()) {
    const node = part.type === "Pipeline" ? part.commands[0] : part;
    if (node?.type === "Command" && isNode(node) && !conditional.has(part)) {
      return { before: chain.slice(0, at), conditional, node, isLast: chain.at(-1) === node };
    }
  }
  throw new InvalidValue(
    "`balsa start` must not be in quotes or brackets, behind `||`, or before `&`",
  );
}

/** Returns a part of the syntax tree and all parts inside it. */
function partsOf(part: SyntaxNode, found: SyntaxNode[] = []): readonly SyntaxNode[] {
  found.push(part);
  forEachChild(part, (child) => void partsOf(child, found));
  return found;
}

function wordsOf({ name, args }: Command): readonly Word[] {
  return [name, ...args].filter((word) => word?.type === "Word");
}

/**
 * Returns the position of `balsa` before `start` among the words, or -1 if the command starts no
 * node.
 */
function programIn(command: Command): number {
  const words = wordsOf(command);
  return words.findIndex(({ value }, at) => BALSA.test(value) && words[at + 1]?.value === "start");
}

function isNode(part: SyntaxNode): boolean {
  return part.type === "Command" && programIn(part) >= 0;
}

function changesShell(part: SyntaxNode): boolean {
  if (part.type !== "Command" || part.redirects.length > 0 || !isRepeatable(part)) return false;
  return part.name === undefined || OF_THE_SHELL.has(part.name.value);
}

/** Whether a part before `balsa` leaves the node's directory, variables and files as they are. */
function isHarmless(part: SyntaxNode): boolean {
  if (part.type === "Word") return PLAIN_WRAPPER.test(part.value) || PLAIN_OPTION.test(part.value);
  if (part.type !== "Command" || !isRepeatable(part)) return false;
  return HARMLESS.has(part.name?.value ?? "") && part.redirects.length === 0;
}

/** Whether expanding this part runs no program, and gives the same value in every shell. */
function isRepeatable(whole: SyntaxNode): boolean {
  return !partsOf(whole).some((part) =>
    part.type === "SimpleExpansion" || part.type === "ParameterExpansion"
      ? /^\$\{?([$!?]|PPID\b|RANDOM\b)/.test(part.text)
      : /CommandExpansion|ProcessSubstitution/.test(part.type),
  );
}

/** Parts of a line, as they are written. */
interface DryRun {
  readonly steps: readonly string[];
  /** The words before the program that set its variables. */
  readonly variables: readonly string[];
  readonly words: readonly string[];
}

async function dryRun(
  cwd: string,
  { steps, variables, words }: DryRun,
): Promise<Omit<NodeStart, "command">> {
  const env = shellEnvironment();
  const known = [...Object.entries(env).flat(), ...steps, ...variables].join(" ");
  const names = [...new Set(["HOME", ...(known.match(/\bBALSA_\w+/g) ?? [])])];
  const values = names.map((name) => `"$${name}"`).join(" ");
  // The report begins with an empty field, which absorbs whatever `cd` prints.
  const report = `printf '%s\\0' '' "$(pwd -P)" ${values} "$@"`;
  const last = [...variables, "/bin/sh -c", shellWord(report), "sh", ...words].join(" ");

  const run = (option: string) =>
    promisify(execFile)("/bin/sh", [option, "-c", [...steps, last].join(" && ")], { cwd, env });
  let doubt: string | undefined;
  // With -u a variable that is not set is an error. Without, it is empty, as in the real run.
  const { stdout } = await run("-u")
    .catch((error: unknown) => {
      doubt = shellErrorIn(error);
      return run("+u");
    })
    .catch((error: unknown) => {
      throw new InvalidValue(shellErrorIn(error));
    });

  const [, directory = cwd, ...rest] = stdout.split("\0").slice(0, -1);
  const environment = Object.fromEntries(
    names.flatMap((name, at) => (rest[at] ? [[name, rest[at]]] : [])),
  );
  return { directory, environment, words: rest.slice(names.length), doubt };
}
