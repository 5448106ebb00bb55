import { execFile } from "node:child_process";
import type { SyntaxNode } from "unbash";
import { InvalidValue } from "../../common/text/quantity.ts";

/*
 * `unbash` reads a line as bash does, but `/bin/sh` runs it, and that is often dash. To dash,
 * `node &> file` starts the node in the background, and `source file; node` starts it without the
 * file. So a line may use an extension of bash only if this machine's `/bin/sh` has it too.
 */

interface Extension {
  readonly name: string;
  readonly isUsedBy: (part: SyntaxNode) => boolean;
  /** A script without effects, which succeeds only in a shell that has the extension. */
  readonly probe: string;
  /** The advice that names a spelling which works in every shell. */
  readonly instead: string;
}

function builtin(name: string, instead: string): Extension {
  const isUsedBy = (part: SyntaxNode) => part.type === "Command" && part.name?.value === name;
  return { name, isUsedBy, probe: `command -v ${name}`, instead };
}

const EXTENSIONS: readonly Extension[] = [
  {
    name: "&>",
    isUsedBy: (part) => part.type === "Redirect" && part.operator === "&>",
    probe: 'test -z "$(echo a &>/dev/null)"',
    instead: "write `> FILE 2>&1`",
  },
  {
    name: "&>>",
    isUsedBy: (part) => part.type === "Redirect" && part.operator === "&>>",
    probe: 'test -z "$(echo a &>>/dev/null)"',
    instead: "write `>> FILE 2>&1`",
  },
  {
    name: ">& FILE",
    isUsedBy: (part) =>
      part.type === "Redirect" &&
      part.operator === ">&" &&
      !/^(\d+|-|\$.*)$/.test(part.target?.value ?? ""),
    probe: ": >&/dev/null",
    instead: "write `> FILE 2>&1`",
  },
  {
    name: "|&",
    isUsedBy: (part) => part.type === "Pipeline" && part.operators.includes("|&"),
    probe: ": |& :",
    instead: "write `2>&1 |`",
  },
  {
    name: "<<<",
    isUsedBy: (part) => part.type === "HereString",
    probe: ": <<< a",
    instead: "read from a file with `<`",
  },
  {
    name: "<(…) and >(…)",
    isUsedBy: (part) => part.type === "ProcessSubstitution",
    probe: ": <(:)",
    instead: "use a pipe or a file",
  },
  {
    name: "{a,b}",
    isUsedBy: (part) => part.type === "BraceExpansion",
    probe: "set -- {a,b}; test $# = 2",
    instead: "write each word out, or put the braces in quotes",
  },
  {
    name: "$'…'",
    isUsedBy: (part) => part.type === "AnsiCQuoted",
    probe: "test $'a' = a",
    instead: "use plain quotes",
  },
  {
    name: '$"…"',
    isUsedBy: (part) => part.type === "LocaleString",
    probe: 'test $"a" = a',
    instead: "use plain quotes",
  },
  {
    name: "${NAME/a/b} and ${NAME:1}",
    isUsedBy: (part) => part.type === "Replace" || part.type === "Slice",
    probe: "a=a; : ${a/a/b} ${a:1}",
    instead: "write the value out",
  },
  {
    name: "NAME+=",
    isUsedBy: (part) => part.type === "Assignment" && part.append === true,
    probe: "a+=a",
    instead: 'write `NAME="${NAME}more"`',
  },
  {
    name: "[[ … ]]",
    isUsedBy: (part) => part.type === "TestCommand",
    probe: "[[ a ]]",
    instead: "write `[ … ]`",
  },
  {
    name: "(( … ))",
    isUsedBy: (part) => part.type === "ArithmeticCommand",
    probe: "((1))",
    instead: "write `[ $((…)) -ne 0 ]`",
  },
  {
    name: "{NAME}>",
    isUsedBy: (part) => part.type === "FileDescriptorVariable",
    probe: "exec {a}>/dev/null",
    instead: "use a number, as in `3> FILE`",
  },
  builtin("source", "write `. ./FILE`"),
  builtin("pushd", "write `cd`"),
  builtin("declare", "write `export NAME=VALUE`"),
  builtin("let", "write `NAME=$((…))`"),
  builtin("shopt", "leave it out"),
];

/**
 * Checks that `/bin/sh` reads a command as `unbash` did. Nothing of the command runs.
 * @param parts all parts of its syntax tree
 * @throws InvalidValue
 */
export async function checkSyntax(command: string, parts: readonly SyntaxNode[]): Promise<void> {
  for (const { name, isUsedBy, probe, instead } of EXTENSIONS) {
    if (parts.some(isUsedBy) && (await failureOf("-c", probe)) !== undefined) {
      throw new InvalidValue(`/bin/sh runs this line, and lacks bash's \`${name}\`: ${instead}`);
    }
  }
  // The shell finds the other extensions itself, such as arrays.
  const failure = await failureOf("-nc", command);
  if (failure !== undefined) throw new InvalidValue(`/bin/sh cannot read it: ${failure}`);
}

function failureOf(option: string, script: string): Promise<string | undefined> {
  return new Promise((resolve) => {
    execFile("/bin/sh", [option, script], (error, _, stderr) =>
      resolve(error === null ? undefined : shellErrorIn({ stderr, message: error.message })),
    );
  });
}

/** Returns the shell's message, without the shell's name and the line number. */
export function shellErrorIn(error: unknown): string {
  const { stderr, message } = error as Error & { readonly stderr?: string };
  return (stderr || message).trim().replace(/^\/bin\/sh: ((line )?\d+: )?/, "");
}
