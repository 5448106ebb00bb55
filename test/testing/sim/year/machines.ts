// The steps that concern nodes, disks and keys. They follow the guide.
import { membersOf } from "../../../../src/common/membership.ts";
import { isSamePartition } from "../../../../src/common/partition-name.ts";
import type { SimHost } from "../../../../src/testing/sim/cluster/host.ts";
import { aesCipher } from "../../../../src/storage/encryption/aes-gcm.ts";
import { KEY_BYTES } from "../../../../src/storage/encryption/payload-cipher.ts";
import { demand, endOf, type ToldLog } from "./model.ts";
import { readAll } from "./reading.ts";
import type { Site } from "./site.ts";
import { deleteKey, trim } from "./writing.ts";

/** Whether every node that should run is a healthy voter of every log. */
export function isSettled({ cluster, logs, simulation }: Site): boolean {
  const hosts = simulation.hosts.filter((host) => host !== cluster.stopped);
  for (const { halted, nodeId } of hosts.filter((host) => host !== cluster.faulty)) {
    demand(halted === undefined, `${nodeId} has halted: ${halted?.message}`);
  }
  return hosts.every(
    ({ node }) =>
      node?.defaultLog.healthy === true &&
      logs.every(({ name }) => {
        const log = node?.logs().find((one) => isSamePartition(one.name, name));
        if (log?.healthy !== true) return false;
        const { raft, voter } = log.status();
        if (raft === undefined || !voter) return false;
        const { index, membership } = raft.configuration;
        return (
          index <= raft.commitIndex &&
          membership.outgoing === undefined &&
          simulation.hosts.every(({ nodeId }) => membership.voters.includes(nodeId))
        );
      }),
  );
}

export function settle(site: Site): Promise<void> {
  return site.until("all nodes are healthy voters", () => isSettled(site));
}

export function stopAll({ cluster, simulation }: Site): void {
  for (const host of simulation.running) simulation.kill(host);
  cluster.stopped = undefined;
}

export async function restartAll(site: Site): Promise<void> {
  stopAll(site);
  for (const host of site.simulation.hosts) site.simulation.start(host);
  await settle(site);
  await site.connect();
}

/** Stops a node, which stays down during the next steps. */
export async function stopNode(site: Site): Promise<void> {
  const { cluster, simulation } = site;
  if (cluster.stopped !== undefined) return bringBack(site);
  cluster.stopped = site.oneOf(simulation.hosts);
  simulation.kill(cluster.stopped);
  site.note("node stopped", cluster.stopped.nodeId);
}

export async function bringBack(site: Site): Promise<void> {
  const { cluster, simulation } = site;
  if (cluster.stopped === undefined) return;
  site.note("node back", cluster.stopped.nodeId);
  simulation.start(cluster.stopped);
  cluster.stopped = undefined;
  await settle(site);
}

/** All nodes end. One returns before the others, and a client begins its work then. */
export async function outage(site: Site, log: ToldLog): Promise<void> {
  const { cluster, simulation } = site;
  const first = cluster.stopped ?? site.oneOf(simulation.hosts);
  stopAll(site);
  site.note("outage", `${first.nodeId} returns first`);
  simulation.start(first);
  await site.sleep(500);
  const startOthers = async () => {
    await site.sleep(site.between(0, 2500));
    for (const host of simulation.hosts) if (host !== first) simulation.start(host);
    await settle(site);
  };
  await Promise.all([startOthers(), site.connect().then(() => deleteKey(site, log))]);
}

export async function replaceDisk(site: Site, host: SimHost): Promise<void> {
  const { cluster, simulation } = site;
  const { disk, nodeId } = host;
  await bringBack(site);
  simulation.kill(host);
  cluster.oldDisks.push({ nodeId, disk: disk.fork() });
  disk.wipe();
  site.note("disk replaced", nodeId);
  simulation.start(host);
  await site.until(`${nodeId} runs`, () => host.halted !== undefined || host.node !== undefined);
  await site.sleep(1500);
  await site.retry("replace a disk", () => site.client.admin.replaceMember(nodeId));
  host.joins = true;
  await settle(site);
}

/** Adds a voter with a new name, in place of `old` if that is given. */
export async function addMachine(site: Site, old?: SimHost): Promise<void> {
  const { client, cluster, simulation } = site;
  await bringBack(site);
  const host = simulation.addHost(`n${site.serial()}`);
  host.wallSkewMs = 0;
  const member = { nodeId: host.nodeId, peerAddress: `${host.nodeId}:7201` };
  await site.retry("add a member", () =>
    old === undefined
      ? client.admin.addMember(member, { autoPromote: true })
      : client.admin.replaceMember(old.nodeId, member),
  );
  simulation.start(host);
  if (old !== undefined) {
    await site.until(`${old.nodeId} has left`, () =>
      simulation.logs.every(
        ({ configuration }) => !membersOf(configuration.membership).has(old.nodeId),
      ),
    );
    if (old.process.alive) simulation.kill(old);
    simulation.removeHost(old);
    cluster.oldDisks.push(old);
    site.note("machine replaced", `${old.nodeId} by ${host.nodeId}`);
  }
  await settle(site);
  await site.connect();
}

export function addKey({ keys, retiredKeys }: Site): void {
  keys.push(new Uint8Array(KEY_BYTES).fill(1 + keys.length + retiredKeys.length));
}

/** Adds a key, or removes the oldest one if no node lists it any more. */
export async function changeKeys(site: Site): Promise<void> {
  if (site.keys.length === 0) return;
  if (site.keys.length === 1) {
    addKey(site);
    site.note("key rotated");
    return restartAll(site);
  }
  await bringBack(site);
  const [oldId = ""] = aesCipher(site.keys).keyIds;
  for (const log of site.logs) {
    if (!(await isListed(site, log, oldId))) continue;
    await trim(site, log, endOf(log));
    if (!(await site.within(3000, async () => !(await isListed(site, log, oldId))))) return;
  }
  site.retiredKeys.push(...site.keys.splice(0, 1));
  site.note("key retired", oldId);
  await restartAll(site);
  await readAll(site);
}

/** Whether `segments list --keys` names the key for this log on any node. */
async function isListed(site: Site, log: ToldLog, keyId: string): Promise<boolean> {
  for (const { nodeId: member } of site.simulation.hosts) {
    const answer = await site.retry("list the keys", () =>
      site.handle(log).admin.segments({ member, keys: true }),
    );
    if ([...answer.segments, answer.stateKeys].some((one) => one?.keyIds.includes(keyId))) {
      return true;
    }
  }
  return false;
}
