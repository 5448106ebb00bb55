import type { Mutant } from "../mutant.ts";

const CLIENTS = { faults: "clients" } as const;

/** Bugs between the nodes and the user's program. */
export const CLIENT_BUGS: readonly Mutant[] = [
  {
    name: "import-hole",
    title: "an import sends the batch that waited for room, although an earlier one has failed",
    source: "an earlier version of `balsa append`",
    breaks: "Lines from the middle of the input are missing, and a repetition skips them.",
    edits: [
      {
        file: "client/producer/import.ts",
        find: "      await within(signal, this.#pending[0]);",
        replace: "      await this.#pending[0];",
      },
      {
        file: "client/producer/import.ts",
        find: "      if (signal.aborted) throw signal.reason;\n\n      const room",
        replace: "      const room",
      },
      {
        file: "client/producer/import.ts",
        find: "new Import(client, producer, options)",
        replace: "new Import(client, producer, { ...options, silenceMs: undefined })",
      },
      {
        file: "client/producer/import.ts",
        find: "stopOnFailure: true",
        replace: "stopOnFailure: false",
      },
    ],
    simulation: CLIENTS,
  },
  {
    name: "sequence-hole",
    title: "a named producer accepts higher numbers after an append has failed",
    source: "an earlier version of the client",
    breaks: "A program that starts again continues after a record that was never written.",
    edits: [
      {
        file: "client/producer/producer.ts",
        find: "    if (missing === undefined || sequence <= missing) return;",
        replace: "    if (missing === undefined || sequence >= 0) return;",
      },
    ],
    simulation: CLIENTS,
  },
  {
    name: "passed-append-resent",
    title: "a producer sends an append with a condition again, although a later one has passed it",
    source: "the rule of docs/internals/wire.md",
    breaks: "A condition that was false holds at the second attempt, and records change places.",
    edits: [
      {
        file: "client/producer/producer-session.ts",
        find: "      if (this.#mayPipelineConditions) this.#buffer.rejectOvertaken();\n",
        replace: "",
      },
    ],
    simulation: { faults: "conditions" },
  },
  {
    name: "condition-ignores-its-group",
    title: "a condition on a key does not see the appends that are stamped together with it",
    source: "own reasoning",
    breaks: "Two appends that expect the same record of a key are both written.",
    edits: [
      {
        file: "replica/appends/stamped-keys.ts",
        find: "return this.#newest.get(keyName(key)) ?? before;",
        replace: "return before;",
      },
    ],
    simulation: { faults: "conditions" },
  },
  {
    name: "wrong-cluster",
    title: "a client talks to whichever cluster answers at an address",
    source: "an earlier version of the client",
    breaks: "Appends and trims go to another cluster, or leave a hole in a restored one.",
    edits: [
      {
        file: "client/connection/binding.ts",
        find: "    if (mismatch !== undefined) throw mismatch;",
        replace: "    void mismatch;",
      },
      {
        file: "client/connection/binding.ts",
        find: "network.channel(address, this.#clusterId, logId)",
        replace: "network.channel(address, undefined, logId)",
      },
    ],
    simulation: CLIENTS,
  },
  {
    name: "starved-heartbeat",
    title: "a loop gets its records through promises alone, and no timer runs meanwhile",
    source: "an earlier version of the client",
    breaks: "A busy member loses its place again and again, and the group never advances.",
    edits: [
      {
        file: "client/time-slice.ts",
        find: "this.#deps.clock.nowMs() >= this.#endMs",
        replace: "this.#endMs < 0",
      },
    ],
    simulation: CLIENTS,
  },
  {
    name: "commit-before-handler",
    title: "a group commits the records that it has handed to its handlers",
    source: "a loop that feeds a pool of workers",
    breaks: "Records whose handlers had not returned at a crash never come again.",
    edits: [
      {
        file: "client/groups/handler-pool.ts",
        find: "    else newest.next = position;",
        replace: "    else this.#period.finished = newest.next = position;",
      },
    ],
    simulation: CLIENTS,
  },
  {
    name: "commit-before-output",
    title: "a group commits a record that has not left the process",
    source: "an earlier version of `balsa tail --group`",
    breaks: "Records that were in the output's buffer at the end are never printed.",
    edits: [
      {
        file: "client/groups/print-group.ts",
        find: "await within(abandon, output.write(records));",
        replace: "void within(abandon, output.write(records)).catch(() => undefined);",
      },
    ],
    simulation: CLIENTS,
  },
];
