/** A violation of a rule, with its place and its fix. It is printed as `path:line sentence`. */
export interface Fault {
  readonly path: string;
  readonly line: number;
  readonly sentence: string;
}

export function describeFault({ path, line, sentence }: Fault): string {
  return `${path}:${line} ${sentence}`;
}
