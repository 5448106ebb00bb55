// A debugger of one process also reaches its children, through `NODE_OPTIONS` and `execArgv`.

/**
 * Flags that cancel inherited ones. Without them, a helper process would compete with its parent
 * for the debugger's port, or wait for ever at its first line.
 */
export const WITHOUT_DEBUGGER: readonly string[] = ["--no-inspect", "--no-inspect-brk"];

const NOTICES = [
  /^Debugger (listening|attached|ending)/,
  /^(For help, see: |Waiting for the debugger|Starting inspector on )/,
  /^\((node:\d+\) |Use `node --trace-)/,
];

/** Whether Node itself has written this line to stderr, about a debugger or as a warning. */
export function isNoticeOfNode(line: string): boolean {
  return NOTICES.some((notice) => notice.test(line));
}
