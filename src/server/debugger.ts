// A debugger of one process also reaches its children, through `NODE_OPTIONS` and `execArgv`.

/**
 * Flags that cancel inherited ones. Without them, a child would compete with its parent for the
 * debugger's port, and a child or a thread would wait for ever at its first line.
 */
export const WITHOUT_DEBUGGER: readonly string[] = ["--no-inspect", "--no-inspect-brk"];

/** Whether a thread that inherits this process's flags would wait at its first line. */
export function breaksAtStart(): boolean {
  const flags = [process.env["NODE_OPTIONS"], ...process.execArgv].join(" ");
  return flags.includes("--inspect-brk") && !flags.includes("--no-inspect-brk");
}

const NOTICES = [
  /^Debugger (listening|attached|ending)/,
  /^(For help, see: |Waiting for the debugger|Starting inspector on )/,
  /^\((node:\d+\) |Use `node --trace-)/,
];

/** Whether Node itself has written this line to stderr, about a debugger or as a warning. */
export function isNoticeOfNode(line: string): boolean {
  return NOTICES.some((notice) => notice.test(line));
}
