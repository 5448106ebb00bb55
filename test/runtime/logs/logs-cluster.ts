import { LogError } from "../../../src/common/errors.ts";
import { type Membership, membersOf } from "../../../src/common/membership.ts";
import type { NodePorts } from "../../../src/runtime/context.ts";
import type { LogApi } from "../../../src/runtime/node-api.ts";
import type { LogNode } from "../../../src/runtime/node.ts";
import type { SimHost } from "../../../src/sim/cluster/host.ts";
import type { SimulationOptions } from "../../../src/sim/options.ts";
import type { LogSettings } from "../../../src/statemachine/settings.ts";
import type { PeerTransport } from "../../../src/transport/peer-transport.ts";
import { encodeRecordBatch } from "../../../src/wire/records/record-batch.ts";
import { SmallCluster } from "../../support/small-cluster.ts";

export const logOn = (node: LogNode | undefined, id: string): LogApi | undefined => node?.find(id);

export const membersIn = (log: LogApi | undefined): Membership =>
  log?.status().raft?.configuration.membership ?? { voters: [] };

export const filesOf = (host: SimHost, id: string) =>
  host.disk.files().filter((path) => path.includes(`/logs/${id}/`));

/** Makes every peer seem to support only this version, for as long as `isOld` says so. */
export function withOldPeers(ports: NodePorts, version: number, isOld: () => boolean): NodePorts {
  const { transport } = ports;
  const meet = transport.meet.bind(transport);
  const meetOld: PeerTransport["meet"] = async (...args) => {
    const theirs = await meet(...args);
    if (!isOld()) return theirs;
    return { ...theirs, identity: { ...theirs.identity, supportedVersion: version } };
  };
  return { ...ports, transport: Object.assign(transport, { meet: meetOld }) };
}

/** Drops the messages that arrive for a log, for as long as `muted` has its id. */
export function withMutedLogs(ports: NodePorts, muted: ReadonlySet<string>): NodePorts {
  const { transport } = ports;
  const open = transport.openLog.bind(transport);
  transport.openLog = (logId, handler) => {
    const received = handler.received.bind(handler);
    handler.received = (...args) => (muted.has(logId) ? undefined : received(...args));
    return open(logId, handler);
  };
  return ports;
}

/** Simulated nodes with named logs. */
export class LogsCluster extends SmallCluster {
  static async withLogs(seed: number, options: Partial<SimulationOptions> = {}) {
    const cluster = new LogsCluster(seed, {}, options);
    for (const host of cluster.simulation.hosts) cluster.simulation.start(host);
    await cluster.leader();
    return cluster;
  }

  async create(name: string, settings: Partial<LogSettings> = {}) {
    const { id } = await this.result((await this.leader()).catalogue.create(name, settings));
    return id;
  }

  async delete(id: string) {
    await this.result((await this.leader()).catalogue.delete(id));
  }

  async leaderOf(id: string) {
    const leading = () =>
      this.nodes
        .map((node) => logOn(node, id))
        .find((log) => log?.status().raft?.role === "leader" && log.healthy);
    await this.until(`a node leads ${id}`, () => leading() !== undefined);
    return leading() as LogApi;
  }

  /** @returns the offset of the record */
  async appendTo(id: string, value: string): Promise<number> {
    const payload = encodeRecordBatch([{ key: undefined, value: Buffer.from(value), headers: [] }]);
    for (;;) {
      const { proposals } = (await this.leaderOf(id)).replica();
      const answer = await this.result(
        new Promise<{ offset: number } | LogError>((settle) =>
          proposals.append({ payload, recordCount: 1, producer: undefined }, settle),
        ),
      );
      if (!(answer instanceof LogError)) return answer.offset;
      if (answer.outcome === "unknown") throw answer;
      await this.simulation.runFor(50);
    }
  }

  /** Returns a node's values of a log, once it has `count` of them. */
  async valuesOn(nodeId: string, id: string, count: number) {
    const log = () => logOn(this.host(nodeId).node, id);
    await this.until(`${nodeId} has ${count}`, () => log()?.status().highWatermark === count);
    return (await this.recordsIn(log() as LogApi)).map(({ value }) => value);
  }

  async changeMembers(next: (present: Membership) => Membership) {
    const { members } = (await this.leader()).defaultLog.replica();
    await this.result(members.change(next(members.present())));
  }

  /**
   * Waits until every log of these nodes has exactly these nodes as voters, and no other members.
   */
  async untilAllVote(logs: number, ...voters: readonly string[]) {
    const isDone = (log: LogApi) => {
      const members = membersIn(log);
      const all = [...membersOf(members)];
      const allVote = members.outgoing === undefined && members.voters.length === all.length;
      return log.status().voter && allVote && same(all, voters);
    };
    await this.until(`${voters.join()} vote in all logs`, () =>
      voters.every((nodeId) => {
        const open = this.host(nodeId).node?.logs() ?? [];
        return open.length === logs && open.every(isDone);
      }),
    );
  }
}

const same = (some: readonly string[], others: readonly string[]) =>
  some.toSorted().join() === others.toSorted().join();
