import type { NodeId } from "../../src/common/brand.ts";
import { DEFAULT_LOG } from "../../src/common/log-id.ts";
import { seededRandom } from "../../src/common/platform.ts";
import type { TraceEvent } from "../../src/common/trace.ts";
import { DEFAULT_LOG_POLICY } from "../../src/node/log-contexts.ts";
import { ClusterBootstrap } from "../../src/node/peers/cluster-bootstrap.ts";
import { ReplicaBudgets } from "../../src/replica/budgets/budgets.ts";
import type { LogContext } from "../../src/replica/log-context.ts";
import { ClusterMembers } from "../../src/replica/members/cluster-members.ts";
import { NodeMetrics } from "../../src/replica/observers/metrics/metrics.ts";
import { RuntimeMetrics } from "../../src/replica/observers/metrics/runtime-metrics.ts";
import { Tracer } from "../../src/replica/observers/tracer.ts";
import { openReplica } from "../../src/replica/open-replica.ts";
import { PeerValidation } from "../../src/replica/peers/peer-validation.ts";
import { Replica } from "../../src/replica/replica.ts";
import { openDataDirectory } from "../../src/storage/data-directory.ts";
import { DEFAULT_SPACE_MARKS } from "../../src/storage/disk/reserve.ts";
import { type SimHost, SimProcess } from "../../src/testing/sim/cluster/host.ts";
import type { Simulation } from "../../src/testing/sim/cluster/simulation.ts";
import { SimTransport } from "../../src/testing/sim/network/transport.ts";
import { nodeOptions } from "../../src/testing/sim/options.ts";
import type { PeerHandler } from "../../src/transport/peer-transport.ts";

const ignore = () => undefined;

/** The least that runs a `Replica`: a simulated disk and network, and no feature. */
export class PlainNode {
  readonly nodeId: NodeId;
  readonly events: TraceEvent[] = [];
  readonly failures: unknown[] = [];
  replica: Replica | undefined;
  readonly #simulation: Simulation;
  readonly #host: SimHost;
  readonly #process: SimProcess;

  constructor(simulation: Simulation, host: SimHost) {
    this.nodeId = host.nodeId;
    this.#simulation = simulation;
    this.#host = host;
    this.#process = new SimProcess(simulation.time);
    this.#start(this.#contextOn(host)).catch((thrown) => this.failures.push(thrown));
  }

  kill(): void {
    this.#process.alive = false;
    this.#simulation.network.detach(this.nodeId);
    this.#process.end();
    this.#host.disk.kill();
    this.replica = undefined;
  }

  #contextOn({ disk, nodeId }: SimHost): LogContext & { transport: SimTransport } {
    const simulation = this.#simulation;
    const voters = simulation.hosts.map((host) => host.nodeId);
    const options = nodeOptions(nodeId, voters, undefined, simulation.options);
    const clock = simulation.time.clock(() => 0);
    const world = { clock, fileSystem: disk.mount(), scheduler: this.#process.scheduler };

    return {
      ...world,
      nodeId,
      options,
      logRef: DEFAULT_LOG,
      policy: DEFAULT_LOG_POLICY,
      random: seededRandom(Math.floor(simulation.random.next() * 2 ** 31)),
      transport: new SimTransport(simulation.network, nodeId, this.#process, clock),
      budgets: new ReplicaBudgets(options, world),
      members: new ClusterMembers(options),
      compactionWorkers: {} as never,
      tracer: new Tracer(nodeId, clock, (event) => this.events.push(event), false),
      metrics: new RuntimeMetrics(new NodeMetrics(), clock),
      stopped: new AbortController().signal,
      fail: (thrown) => this.failures.push(thrown),
      unexpected: ignore,
    };
  }

  async #start(context: LogContext & { transport: SimTransport }): Promise<void> {
    const { budgets, fileSystem, members, nodeId, options, random, transport } = context;
    const directory = await openDataDirectory(fileSystem, options.dataDirectory, {
      nodeId,
      random,
      space: options.space ?? DEFAULT_SPACE_MARKS,
      budgets: budgets.storage,
      cacheBytes: options.maxAppendEntriesBytes,
    });
    const validation = new PeerValidation(context, directory, {
      admissionChanged: (peer, admitted) =>
        this.replica?.core.post({ type: "peerAdmitted", peer, admitted }),
      diskForgot: context.fail,
      removed: context.fail,
      unreached: ignore,
      catalogueHeard: ignore,
      committedConfiguration: () => this.replica?.state.configuration?.index,
      ends: () => this.replica?.claimedEnds,
      isStarting: () => this.replica === undefined,
    });
    await transport.start(this.#handler(context, validation));

    const bootstrap = new ClusterBootstrap(context, directory.identity, validation);
    members.joined((await bootstrap.join(ignore)) as never);
    validation.handshakes.start();

    const build = (...parts: ConstructorParameters<typeof Replica>) => new Replica(...parts);
    this.replica = await openReplica(context, directory, validation, { build });
    this.replica.start();
    validation.firstElection.start(this.replica);
    validation.handshakes.askAll();
  }

  #handler({ members }: LogContext, validation: PeerValidation): PeerHandler {
    const replica = () => this.replica as Replica;
    return {
      identity: () => validation.ours(),
      isMember: (peer) => members.isMember(peer),
      addressOf: (peer) => members.likelyAddress(peer),
      checkPeer: (peer, answered) => {
        const refusal = validation.refusal(peer);
        if (refusal === undefined) validation.heard(peer, answered);
        return refusal;
      },
      meet: async (theirs) => {
        validation.called(theirs);
        const standing = validation.standing(theirs.identity);
        return { ...validation.handshake(theirs.identity.nodeId), standing };
      },
      received: (from, message) => this.replica?.messages.received(from, message),
      streamOpened: ignore,
      streamBusy: ignore,
      leaderQuiesced: (peer) => this.replica?.core.post({ type: "leaderQuiesced", peer }),
      streamClosed: (peer) => this.replica?.core.post({ type: "streamClosed", peer }),
      fetch: (from, request) => replica().fetch(from, request),
      piece: (from, request) => replica().fileServer.piece(from, request),
      snapshotStaged: () => replica().snapshotReceiver.staged(),
      snapshotOffered: async (from, offer) => replica().snapshotReceiver.offered(from, offer),
    };
  }
}
