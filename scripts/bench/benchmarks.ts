/** Every benchmark, in the order of the report. The id is an alias for `--only` and JSON. */
export const BENCHMARKS = [
  { name: "own-entries", id: "P1", sentence: "1024 appends in flight, each an entry of its own." },
  { name: "single-append", id: "P2", sentence: "Latency and CPU time of one append at a time." },
  {
    name: "append-cost",
    id: "P52",
    sentence: "CPU time of one append against a bare relay, and the functions that it runs.",
  },
  { name: "batches", id: "P3", sentence: "Atomic batches of 1000 records, 16 in flight." },
  {
    name: "tail",
    id: "P4",
    sentence: "One reader at a follower: raw frames from cold files, and decoded records.",
  },
  { name: "failover", id: "P5", sentence: "Time until appends go on after the leader is killed." },
  { name: "restart", id: "P6", sentence: "Time until a killed follower serves again." },
  { name: "memory", id: "P7", sentence: "The highest memory of a node under load." },
  { name: "catch-up", id: "P8", sentence: "How fast a wiped follower catches up." },
  { name: "lookup", id: "P9", sentence: "Disk reads of a lookup by offset and by time." },
  { name: "commands", id: "P10", sentence: "The start of commands, nodes and test clusters." },
  { name: "idle", id: "P11", sentence: "CPU time and memory of idle nodes." },
  {
    name: "default-producer",
    id: "P12",
    sentence: "1024 appends in flight through the default producer.",
  },
  {
    name: "half-load",
    id: "P13",
    sentence: "Latency at half of the default producer's highest rate.",
  },
  {
    name: "growth",
    id: "P14",
    sentence: "How the figures change with more clients, readers and data.",
  },
  { name: "tls", id: "P15", sentence: "A cluster with TLS beside one without." },
  {
    name: "encryption",
    id: "P16",
    sentence: "A cluster that encrypts its records beside one that does not.",
  },
  { name: "keys", id: "P17", sentence: "Lists by prefix and gets in a log of a million keys." },
  { name: "cold-append", id: "P18", sentence: "Latency of the first appends of a new cluster." },
  { name: "delivery", id: "P19", sentence: "Time from an append until another client has it." },
  { name: "linearizable-get", id: "P20", sentence: "Latency of a linearizable read of a key." },
  {
    name: "read-process-append",
    id: "P21",
    sentence: "A group that writes one result for each record, exactly once.",
  },
  { name: "logs-idle", id: "P22", sentence: "CPU time and memory of idle nodes with 100 logs." },
  { name: "logs-failover", id: "P23", sentence: "Time until 100 logs take appends after a kill." },
  {
    name: "logs-appends",
    id: "P24",
    sentence: "1000 appends in flight to 1, 10 and all of 100 logs.",
  },
  { name: "empty-jobs", id: "P25", sentence: "Jobs a second of a queue with an empty handler." },
  { name: "job-delivery", id: "P26", sentence: "Time from an append until a handler runs." },
  {
    name: "ordered-jobs",
    id: "P27",
    sentence: "How busy order by key keeps workers of slow jobs.",
  },
  { name: "key-history", id: "P28", sentence: "Time to read the 100 records of one key." },
  {
    name: "history-growth",
    id: "P29",
    sentence: "The same among 10 million records and a million.",
  },
  {
    name: "queue-growth",
    id: "P30",
    sentence: "Memory and restart of a node after a million jobs and after 100 000.",
  },
  {
    name: "logs-paced",
    id: "P31",
    sentence: "1000 appends a second, each to the next of 100 logs.",
  },
  {
    name: "logs-rate",
    id: "P32",
    sentence: "1024 appends in flight, each to the next of 100 logs, or of 10.",
  },
  { name: "logs-idle-cpu", id: "P33", sentence: "CPU time of three idle nodes with 100 logs." },
  {
    name: "logs-slow-syncs",
    id: "P34",
    sentence: "The load of logs-paced with syncs of 2 ms. It needs a C compiler.",
  },
  {
    name: "kafka-append",
    id: "P35",
    sentence: "One append at a time by Kafka's Java client, to the Kafka port and to Kafka.",
  },
  { name: "kafka-batches", id: "P36", sentence: "The same with batches of 1000 records." },
  {
    name: "kafka-read",
    id: "P37",
    sentence: "Reading through the Kafka port, beside Balsa's own client and beside Kafka.",
  },
  {
    name: "waiting-jobs",
    id: "P38",
    sentence: "CPU, memory and failover of a queue beside 200 000 waiting jobs and none.",
  },
  { name: "steady-appends", id: "P39", sentence: "1000 appends a second to one log." },
  {
    name: "conditional-appends",
    id: "P40",
    sentence: "256 conditional appends in flight through one producer, each on a new key.",
  },
  {
    name: "quiet-tails",
    id: "P41",
    sentence: "One append at a time, while 500 or 5000 tails follow other keys.",
  },
  {
    name: "crowds",
    id: "P42",
    sentence: "CPU time of an append beside 1 and 1000 watches, groups, queues and the like.",
  },
  {
    name: "logs-growth",
    id: "P43",
    sentence: "Memory, idle CPU, failover and the restart of all nodes with 256 logs and with 100.",
  },
  {
    name: "warm-append",
    id: "P44",
    sentence: "One append at a time, in turns with other systems.",
  },
  {
    name: "append-rate",
    id: "P45",
    sentence: "1024 appends in flight, in turns with other systems.",
  },
  {
    name: "recovery",
    id: "P46",
    sentence: "Time until nodes with a CPU limit serve their load again after a pause.",
  },
  {
    name: "logs-start",
    id: "P47",
    sentence: "Time to create 100 logs, and time and CPU time to restart all nodes with them.",
  },
  { name: "machine-rate", id: "P48", sentence: "1024 commands in flight to a state machine." },
  { name: "machine-command", id: "P49", sentence: "One command at a time, until it is applied." },
  { name: "machine-read", id: "P50", sentence: "A linearizable read of a state machine." },
  { name: "logs-import", id: "P51", sentence: "Delivery in a quiet log beside a bulk import." },
  { name: "large-append", id: "P53", sentence: "One append of 64 KiB at a time." },
  { name: "record-sizes", id: "P54", sentence: "Appends of 1 KiB to 1 MiB, for --against." },
  { name: "quiet-log", id: "P55", sentence: "An append to a quiet log beside a busy one." },
  { name: "open-appends", id: "P56", sentence: "Appends through open(), beside SQLite." },
  { name: "open-start", id: "P57", sentence: "CPU time until the first append through open()." },
  { name: "open-memory", id: "P58", sentence: "Memory after 1000 rounds of open() and close()." },
  { name: "open-run", id: "P59", sentence: "A process that appends one record, beside SQLite." },
  {
    name: "http-appends",
    id: "P60",
    sentence: "Appends over HTTPS and HTTP, beside etcd's JSON gateway.",
  },
] as const;

export type BenchmarkName = (typeof BENCHMARKS)[number]["name"];

export const BENCHMARK_NAMES: readonly BenchmarkName[] = BENCHMARKS.map(({ name }) => name);

/** Returns the name of the benchmark with this name or id, in upper or lower case. */
export function findBenchmark(wanted: string): BenchmarkName | undefined {
  const found = BENCHMARKS.find(
    ({ name, id }) => name === wanted.toLowerCase() || id === wanted.toUpperCase(),
  );
  return found?.name;
}

export function idOf(name: BenchmarkName): string {
  return BENCHMARKS.find((one) => one.name === name)?.id ?? name;
}

/** Adds the benchmark's id, which the JSON output includes. */
export function withId<T extends { readonly name: BenchmarkName }>(result: T): T & { id: string } {
  return { id: idOf(result.name), ...result };
}

/** Replaces ids with names, because the report of an older version has only ids. */
export function withNames(text: string): string {
  return text.replaceAll(/\bP\d+\b/g, (id) => findBenchmark(id) ?? id);
}
