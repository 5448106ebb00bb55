/** In the grader's program, the production code calls the functions of a lab through this. */
export const switchboard = {
  call(name: string, _args: unknown[]): unknown {
    throw new Error(`${name} was called outside a simulation`);
  },
};
