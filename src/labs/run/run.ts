// This is the command `run`. The nodes that it starts are in ../host.
import { existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { EXIT, Failure } from "../../cli/failure.ts";
import { packagePath } from "../../server/package-files.ts";
import { lockDirectory } from "../../storage/node-lock.ts";
import type { ClusterOptions } from "../flags.ts";
import type { Solutions } from "../host/solutions.ts";
import { WHOLE_LOG } from "../log/lab.ts";
import type { LabInParts } from "../parts.ts";
import { WHOLE_RAFT } from "../raft/lab.ts";
import type { Compiled } from "../student-code.ts";
import { WorkingCopy } from "../working-copy.ts";
import { choose } from "./choose.ts";
import { createCluster } from "./cluster.ts";
import { killUnderLoad } from "./kills.ts";
import { prompt, say } from "./prompt.ts";

/** @param labs the folder of the working copies, if it is not the default */
export async function run(labs: string | undefined, options: ClusterOptions): Promise<boolean> {
  const { kills, isFresh, unchecked } = options;
  if (labs !== undefined && !(existsSync(labs) && statSync(labs).isDirectory()))
    throw new Failure(EXIT.invalidValue, "INVALID_ARGUMENT", `--dir: there is no folder ${labs}`);
  const home = join(labs ?? packagePath("labs"), "own-cluster");
  // Kills begin without data, and leave alone what the student has appended.
  const folder = kills === undefined ? home : join(home, "kills");
  mkdirSync(folder, { recursive: true });
  const lock = await lockDirectory(folder);
  try {
    const codeOf = (lab: LabInParts): Promise<Compiled> =>
      choose(new WorkingCopy(lab, labs), unchecked.includes(lab.name), home);
    const solutions = { raft: await codeOf(WHOLE_RAFT), log: await codeOf(WHOLE_LOG) };
    if (isFresh || kills !== undefined)
      rmSync(join(folder, "data"), { recursive: true, force: true });
    install(folder, solutions);
    return await runNodes(folder, kills);
  } finally {
    await lock.release();
  }
}

/** Hands the code to the nodes. Other code might take their files for torn, and cut them. */
function install(folder: string, solutions: Solutions): void {
  const [file, data] = [join(folder, "solutions.json"), join(folder, "data")];
  if (existsSync(data)) {
    const old = (
      existsSync(file) ? JSON.parse(readFileSync(file, "utf8")) : {}
    ) as Partial<Solutions>;
    for (const lab of ["raft", "log"] as const) {
      if (old[lab]?.code === solutions[lab].code) continue;
      const message = `${data} was written with other code for the lab ${lab}`;
      const hint = "add --fresh, which deletes that data";
      throw new Failure(EXIT.invalidValue, "INVALID_ARGUMENT", message, hint);
    }
    say("The nodes start with the data of the last run.");
  }
  writeFileSync(file, JSON.stringify(solutions));
}

async function runNodes(folder: string, kills: number | undefined): Promise<boolean> {
  const cluster = await createCluster(folder, say);
  const close = (): Promise<unknown> => Promise.all(cluster.members.map((one) => one.close()));
  process.once("exit", () => void close());
  try {
    say(`Three nodes start from ${join(folder, "Procfile")}`);
    await Promise.all(cluster.members.map((member) => member.start()));
    await cluster.leader();
    return await (kills === undefined ? prompt(cluster) : killUnderLoad(cluster, kills));
  } finally {
    await close();
  }
}
