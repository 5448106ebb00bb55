// This file decides which corruption a simulated cluster must survive.
import { IDENTITY_FILE, nameOf } from "../../storage/disk/layout.ts";
import type { SimHost } from "../cluster/host.ts";
import type { Simulation } from "../cluster/simulation.ts";
import { isNothingChanging } from "./maintenance-faults.ts";

/**
 * Returns true if the cluster can, and therefore must, repair the file when it is corrupt
 * (docs/internals/repair.md). That requires that some node has every entry intact, that no node
 * loses both the frame and the index entry of an entry, and that one file of each pair of record
 * files is intact. The storage-fault matrix covers worse corruption, where a node may also halt.
 *
 * In half of the simulations only the files of one node are corrupted. In the others a node is
 * chosen for each segment, so that all nodes have different corrupt entries.
 */
export function isRepairable(simulation: Simulation, host: SimHost, path: string): boolean {
  if (hasLostDisk(simulation) || !mayCorrupt(simulation)) return false;
  const name = nameOf(path);
  const dot = name.lastIndexOf(".");
  const [stem, kind] = [name.slice(0, dot), name.slice(dot + 1)];
  // Every node is needed to form the cluster, so identity files stay intact until then.
  if (stem === IDENTITY_FILE && !isFormed(simulation)) return false;
  if (kind === "0" || kind === "1") return kind === `${draw(simulation, host.nodeId) & 1}`;
  const chosen = isScattered(simulation)
    ? draw(simulation, stem) >>> 1
    : draw(simulation, "victim");
  const file = (draw(simulation, stem) & 1) === 0 ? "log" : "index";
  return kind === file && simulation.hosts[chosen % simulation.hosts.length] === host;
}

function isFormed({ trace }: Simulation): boolean {
  return trace.some(({ event }) => event === "cluster.formed");
}

/** A node that is not a voter any more cannot help to repair others. */
export function hasLostDisk({ members }: Simulation): boolean {
  return members.some(({ wiped }) => wiped);
}

/**
 * Returns true if this simulation may corrupt logs. A single voter could not repair its log, so
 * with membership changes only half of the runs corrupt logs, and those keep at least two voters.
 */
export function mayCorrupt({ options, seed }: Simulation): boolean {
  return options.founders === undefined || seed % 2 === 1;
}

/** Returns true if the node may halt and stay down. Only one node of a simulation may. */
export function mayEndForGood(simulation: Simulation, host: SimHost): boolean {
  return isVictim(simulation, host) && mayCorrupt(simulation) && canSpare(simulation, host);
}

function isVictim(simulation: Simulation, host: SimHost): boolean {
  return (
    !isScattered(simulation) &&
    simulation.hosts[draw(simulation, "victim") % simulation.hosts.length] === host
  );
}

/** Returns true if the node's disk may be so corrupt that the node halts permanently. */
export function isPerhapsLost(simulation: Simulation, host: SimHost): boolean {
  return isVictim(simulation, host) && host.disk.corrupt;
}

/**
 * Returns true if the voters can continue without the node. This matters only in runs with
 * membership changes.
 */
function canSpare(simulation: Simulation, { nodeId }: SimHost): boolean {
  const { mayChangeMembers, membership } = simulation;
  if (!mayChangeMembers) return true;
  const { voters } = membership;
  return isNothingChanging(simulation) && (!voters.includes(nodeId) || voters.length > 2);
}

function isScattered(simulation: Simulation): boolean {
  return (draw(simulation, "scattered") & 1) === 1;
}

/** Hashes `what` with the seed (FNV-1a), so that the result is constant within one simulation. */
export function draw({ seed }: Simulation, what: string): number {
  let hash = 0x811c_9dc5 ^ seed;
  for (const character of `${what}:${seed}`) {
    hash ^= character.codePointAt(0) ?? 0;
    hash = Math.imul(hash, 0x0100_0193);
  }
  return (hash ^ (hash >>> 15)) >>> 0;
}
