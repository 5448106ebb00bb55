// These are the commands that a student types while the cluster runs.
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { clearLine, createInterface, cursorTo, type Interface } from "node:readline";
import { reportOf } from "../../cli/failure.ts";
import { badUsage, unknown } from "../flags.ts";
import { type Cluster, LONG_WAIT_MS, type Member, unavailable, waitFor } from "./cluster.ts";

const HELP = `append TEXT        appends one command
fill N             appends N commands
propose NODE TEXT  gives a command to this node only, and waits just a moment
read [NODE]        shows the last commands that a node has applied
status             shows the role and the indexes of each node
files [NODE]       lists the files of a node
kill NODE          ends a node with SIGKILL
restart [NODE]     starts a node again, or all that are down
isolate NODE       cuts a node off from its peers, until heal or its restart
heal [NODE]        links a node again, or all that are isolated
quit               ends the cluster, and keeps its data
A NODE is n1, n2, n3, leader or isolated.`;

const PROPOSE_WAIT_MS = 2000;
const FILL_AT_ONCE = 10;
const SHOWN_COMMANDS = 3;

type Command = (cluster: Cluster, argument: string) => Promise<string>;

const COMMANDS = new Map<string, Command>(
  Object.entries({
    append,
    fill,
    propose,
    read,
    status,
    files,
    kill,
    restart,
    isolate,
    heal,
    help: async () => HELP,
  }),
);

/** It is set while a terminal shows the prompt. */
let waiting: Interface | undefined;

/** Prints a line above what the student is typing. */
export function say(text: string): void {
  if (waiting !== undefined) {
    cursorTo(process.stdout, 0);
    clearLine(process.stdout, 0);
  }
  console.log(text);
  waiting?.prompt(true);
}

/** Runs the lines of the input. Returns false if a script has a command that fails. */
export async function prompt(cluster: Cluster): Promise<boolean> {
  const { stdin: input, stdout: output } = process;
  const lines = createInterface({ input, output, terminal: Boolean(input.isTTY && output.isTTY) });
  let isTyping = lines.terminal;
  lines.on("SIGINT", () => process.kill(process.pid, "SIGINT"));
  lines.on("close", () => (isTyping = false));

  const ask = (): void => {
    waiting = isTyping ? lines : undefined;
    waiting?.prompt();
  };

  let hasFailed = false;
  say(`Type a command: ${[...COMMANDS.keys()].join(", ")} or quit.`);
  ask();
  for await (const line of lines) {
    waiting = undefined;
    if (!input.isTTY) say(`> ${line}`);
    if (["quit", "exit"].includes(line.trim())) break;
    if (!(await execute(cluster, line))) hasFailed = true;
    ask();
  }

  waiting = undefined;
  lines.close();
  input.destroy();
  return lines.terminal || !hasFailed;
}

async function execute(cluster: Cluster, line: string): Promise<boolean> {
  const [, verb, argument = ""] = /^(\S+)\s*(.*)$/s.exec(line.trim()) ?? [];
  if (verb === undefined) return true;
  try {
    const command = COMMANDS.get(verb);
    if (command === undefined) throw unknown("command", verb, [...COMMANDS.keys(), "quit"]);
    say(await command(cluster, argument));
    return true;
  } catch (thrown) {
    const { message, hint } = reportOf(thrown);
    say(hint === undefined ? message : `${message}; ${hint}`);
    return false;
  }
}

async function append(cluster: Cluster, text: string): Promise<string> {
  if (text === "") throw badUsage("append needs a text", "for example: append hello");
  return `${(await cluster.append(text)).name} has acknowledged the command`;
}

async function fill(cluster: Cluster, count: string): Promise<string> {
  if (!/^[1-9]\d{0,3}$/.test(count)) {
    throw badUsage("fill needs a number from 1 to 9999", "for example: fill 60");
  }
  const texts = Array.from({ length: Number(count) }, (_, at) => `filler ${at + 1}`);
  while (texts.length > 0) {
    await Promise.all(texts.splice(0, FILL_AT_ONCE).map((text) => cluster.append(text)));
  }
  return `commands acknowledged: ${count}`;
}

async function propose(cluster: Cluster, words: string): Promise<string> {
  const [, name = "", text] = /^(\S+)\s+(.+)$/s.exec(words) ?? [];
  if (text === undefined) {
    throw badUsage("propose needs a node and a text", "for example: propose n1 hello");
  }
  const member = await find(cluster, name);
  if (!member.process.isUp) return `${member.name} is down`;
  try {
    const leads = await member.append(text, PROPOSE_WAIT_MS);
    return `${member.name} ${leads ? "has acknowledged the command" : "does not lead"}`;
  } catch (thrown) {
    if (reportOf(thrown).code !== "UNAVAILABLE") throw thrown;
    return `${member.name} has not acknowledged the command yet`;
  }
}

async function read(cluster: Cluster, name: string): Promise<string> {
  const member = await find(cluster, name || "leader");
  const texts = await member.read();
  const last = texts.slice(-SHOWN_COMMANDS).map((text) => JSON.stringify(text));
  if (texts.length > last.length) last.unshift("…");
  return `${member.name} has applied ${texts.length}: [${last.join(", ")}]`;
}

async function status({ members }: Cluster): Promise<string> {
  const rows = [["node", "role", "term", "cut off", "applied", "last entry"]];
  for (const member of members) {
    const now = await member.status();
    const cells = now
      ? [now.role, now.term, now.snapshotIndex, now.lastApplied, now.lastIndex]
      : [member.process.isUp ? "no answer" : "down"];
    rows.push([member.name, ...cells.map(String), member.isIsolated ? "isolated" : ""]);
  }
  const lines = rows.map((row) => row.map((cell) => cell.padEnd(10)).join(""));
  return lines.map((line) => line.trimEnd()).join("\n");
}

async function files(cluster: Cluster, name: string): Promise<string> {
  const member = await find(cluster, name || "leader");
  const lines = ["log", "host"].map((owner) => {
    const path = join("data", member.name, owner);
    const names = readdirSync(join(cluster.folder, path));
    names.sort((one, other) => one.localeCompare(other, "en", { numeric: true }));
    return `${path}: ${names.join(" ")}`;
  });
  return lines.join("\n");
}

async function kill(cluster: Cluster, name: string): Promise<string> {
  const member = await find(cluster, name);
  if (!member.process.isUp) return `${member.name} is down already`;
  await member.kill();
  return `${member.name} is killed`;
}

async function restart(cluster: Cluster, name: string): Promise<string> {
  const down = cluster.members.filter(({ process }) => !process.isUp);
  const chosen = name === "" ? down : [await find(cluster, name)];
  const lines = chosen.map(async (member) => {
    await member.kill();
    await member.start();
    await catchUp(cluster, member);
    return `${member.name} is back`;
  });
  return (await Promise.all(lines)).join("\n") || "no node is down";
}

async function isolate(cluster: Cluster, name: string): Promise<string> {
  const member = await find(cluster, name);
  if (!member.process.isUp) return `${member.name} is down`;
  await member.setIsolated(true);
  return `${member.name} is isolated`;
}

async function heal(cluster: Cluster, name: string): Promise<string> {
  const chosen = name === "" ? cluster.members : [await find(cluster, name)];
  const isolated = chosen.filter(({ isIsolated }) => isIsolated);
  const lines = isolated.map(async (member) => {
    await member.setIsolated(false);
    await catchUp(cluster, member);
    return `${member.name} is back`;
  });
  return (await Promise.all(lines)).join("\n") || "there is nothing to heal";
}

/** Waits until a node has applied as much as the leader that it can reach, if there is one. */
async function catchUp(cluster: Cluster, member: Member): Promise<void> {
  const hasCaughtUp = async (): Promise<boolean> => {
    if (!member.process.isUp) throw unavailable(`${member.name} has ended again`);
    const { linked } = cluster;
    const all = await Promise.all(linked.map((each) => each.status()));
    const applied = all[linked.indexOf(member)]?.lastApplied ?? 0;
    return all.every((other) => other?.role !== "leader" || other.lastApplied <= applied);
  };
  await waitFor(`${member.name} to catch up`, hasCaughtUp, LONG_WAIT_MS);
}

async function find(cluster: Cluster, name: string): Promise<Member> {
  if (name === "leader") return cluster.leader();
  const { members } = cluster;
  const member = members.find((one) => (name === "isolated" ? one.isIsolated : one.name === name));
  if (member !== undefined) return member;
  if (name === "isolated") throw badUsage("no node is isolated", "for example: isolate leader");
  throw unknown("node", name || undefined, [
    ...members.map((one) => one.name),
    "leader",
    "isolated",
  ]);
}
