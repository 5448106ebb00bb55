import type { Mutant } from "../mutant.ts";

/** Bugs of the HTTP port's connections, which the simulator does not have. */
export const HTTP_BUGS: readonly Mutant[] = [
  {
    name: "served-behind-close",
    title: "a request behind an announced close is served",
    source: "RFC 9112, 9.6",
    breaks: "An append is stored without an answer, and its caller rightly sends it again.",
    edits: [
      {
        file: "service/http/persistence.ts",
        find: "if (!request.socket.writable) return;",
        replace: "if (request.socket.destroyed) return;",
      },
    ],
    test: "test/service/http/persistence.long.test.ts",
  },
];
