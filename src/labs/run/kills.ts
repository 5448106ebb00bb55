// Nodes are killed while clients append. In the end, every node must have what was acknowledged.
import { setTimeout as sleep } from "node:timers/promises";
import { LONG_WAIT_MS, type Cluster, type Member, unavailable, waitFor } from "./cluster.ts";

const CLIENTS = 4;
const COMMANDS_BETWEEN_KILLS = 30;
const PAUSE_MS = 20;
const LAST_COMMAND = "the end";

/** Returns whether every acknowledged command has survived. `authors` says whose code runs. */
export async function killUnderLoad(
  cluster: Cluster,
  kills: number,
  authors: string,
): Promise<boolean> {
  const acknowledged: string[] = [];
  let sent = 0;
  let isLoaded = true;
  const clients = Array.from({ length: CLIENTS }, async () => {
    while (isLoaded) {
      const text = `command ${++sent}`;
      // A command without an answer may survive or not, so it is neither counted nor repeated.
      if (await tryAppend(cluster, text)) acknowledged.push(text);
      await sleep(PAUSE_MS);
    }
  });

  let problems: string[] = [];
  try {
    for (let round = 1; round <= kills && problems.length === 0; round++) {
      const goal = acknowledged.length + COMMANDS_BETWEEN_KILLS;
      await whileAllRun(cluster, "acknowledgements", async () => acknowledged.length >= goal);

      const [who, victims] = await victimsOf(cluster, round);
      console.log(`kill ${round} of ${kills}: ${who}, with ${acknowledged.length} acknowledged`);
      await Promise.all(victims.map((member) => member.kill()));
      await Promise.all(victims.map((member) => member.start()));

      // A cluster that has lost entries may soon be too broken to ask.
      problems = await checkLeader(cluster, [...acknowledged], `after kill ${round}`);
    }
  } finally {
    isLoaded = false;
  }

  await Promise.all(clients);
  if (problems.length === 0) problems = problemsOf(acknowledged, await finalLists(cluster));

  const survived = `All ${acknowledged.length} acknowledged commands survived on all three nodes`;
  for (const problem of problems) console.log(problem);
  console.log(`${problems.length === 0 ? survived : "The run has failed"}, with ${authors}.`);
  return problems.length === 0;
}

function tryAppend(cluster: Cluster, text: string): Promise<Member | undefined> {
  return cluster.append(text).catch(() => undefined);
}

function whileAllRun<Answer>(
  { members }: Cluster,
  what: string,
  ask: () => Promise<Answer | undefined | false>,
): Promise<Answer> {
  const askOrFail = (): ReturnType<typeof ask> => {
    const failed = members.find(({ process }) => process.failed);
    if (failed) throw unavailable(`${failed.name} has ended by itself, so the run has failed`);
    return ask();
  };
  return waitFor(what, askOrFail, LONG_WAIT_MS);
}

async function victimsOf(cluster: Cluster, round: number): Promise<[string, readonly Member[]]> {
  // While one node keeps its memory, it hides what the disks have lost.
  if (round % 3 === 1) return ["all nodes", cluster.members];
  const leader = await cluster.leader();
  if (round % 3 === 2) return [`the leader ${leader.name}`, [leader]];
  const follower = cluster.members.find((member) => member !== leader) as Member;
  return [`the follower ${follower.name}`, [follower]];
}

/** A node that has applied one more command, the mark, cannot merely be late with earlier ones. */
async function checkLeader(
  cluster: Cluster,
  acknowledged: readonly string[],
  mark: string,
): Promise<string[]> {
  let attempt = 0;
  const leader = await whileAllRun(cluster, "an acknowledgement", () =>
    tryAppend(cluster, `${mark}, attempt ${++attempt}`),
  );
  return problemsOf(acknowledged, new Map([[leader.name, await leader.read()]]));
}

/** Returns what each node has applied before a last mark. */
async function finalLists(cluster: Cluster): Promise<Map<string, string[]>> {
  await whileAllRun(cluster, "the last command", () => tryAppend(cluster, LAST_COMMAND));
  const lists = new Map<string, string[]>();
  for (const member of cluster.members) {
    const list = await whileAllRun(cluster, `${member.name} to catch up`, async () => {
      const texts = await member.read();
      return texts.includes(LAST_COMMAND) && texts.slice(0, texts.indexOf(LAST_COMMAND));
    });
    lists.set(member.name, list);
  }
  return lists;
}

/** Compares the commands that each node has applied with those that were acknowledged. */
export function problemsOf(
  acknowledged: readonly string[],
  lists: ReadonlyMap<string, readonly string[]>,
): string[] {
  const problems: string[] = [];
  for (const [name, texts] of lists) {
    const applied = new Set(texts);
    const lost = acknowledged.filter((text) => !applied.has(text));
    const share = `${lost.length} of ${acknowledged.length} acknowledged commands`;
    if (lost.length > 0) problems.push(`${name} has LOST ${share}, first "${lost[0]}".`);
    if (applied.size < texts.length) problems.push(`${name} has applied a command twice.`);
  }
  if (new Set([...lists.values()].map((texts) => JSON.stringify(texts))).size > 1) {
    problems.push("The nodes have not applied the same commands in the same order.");
  }
  return problems;
}
