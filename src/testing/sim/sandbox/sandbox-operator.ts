import { LogError } from "../../../common/errors.ts";
import { type Membership, membersOf, withoutMember } from "../../../common/membership.ts";
import { seededRandom } from "../../../common/platform.ts";
import type { LookupRecord } from "../../../common/scene/scene.ts";
import { Scope } from "../../../common/scope.ts";
import type { Channel } from "../../../wire/call-network.ts";
import { changeSize, findRecord } from "../../../wire/answers/scene-calls.ts";
import { ClientProcess } from "../calls/client-process.ts";
import { isLeader, type SimHost } from "../cluster/host.ts";
import { MAX_NODES } from "../options.ts";
import { GROUP } from "./scenario.ts";
import type { Simulation } from "../cluster/simulation.ts";

const CALL_TIMEOUT_MS = 2000;

/** Makes calls to one simulated node, on a connection of their own. */
export async function withChannel<T>(
  simulation: Simulation,
  node: string,
  call: (channel: Channel, signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const program = new ClientProcess(simulation, seededRandom(0));
  const network = program.openNetwork();
  using scope = new Scope().limit(program.process.scheduler, CALL_TIMEOUT_MS);
  try {
    return await call(network.channel(node, undefined), scope.signal);
  } finally {
    network.close();
  }
}

/** Sends the user's requests to the nodes of a sandbox. A refusal becomes part of the scene. */
export class SandboxOperator {
  readonly #simulation: Simulation;

  constructor(simulation: Simulation) {
    this.#simulation = simulation;
  }

  async find(node: string, target: string): Promise<LookupRecord> {
    const found = await withChannel(this.#simulation, node, (channel, signal) =>
      findRecord(channel, target, signal),
    );
    return { kind: "lookup", timeMs: this.#simulation.time.nowMs, node, ...found };
  }

  set(change: string): Promise<void> {
    return this.#atLeader("The setting stays", ({ nodeId }) =>
      withChannel(this.#simulation, nodeId, (channel, signal) =>
        changeSize(channel, change, true, signal),
      ),
    );
  }

  /** Starts a new node as a learner, which the leader makes a voter when it has caught up. */
  add(): Promise<void> {
    const simulation = this.#simulation;
    return this.#changeMembers("No node is added", (present) => {
      if (simulation.hosts.length >= MAX_NODES) {
        throw new LogError("INVALID_ARGUMENT", `the sandbox has only ${MAX_NODES} machines`);
      }
      const nodeId = `n${simulation.hosts.length + 1}`;
      simulation.start(simulation.addHost(nodeId));
      const { learners = [], nodes = [], promotions = [] } = present;
      return {
        ...present,
        learners: [...learners, nodeId],
        nodes: [...nodes, { nodeId, peerAddress: nodeId }],
        promotions: [...promotions, { nodeId }],
      };
    });
  }

  remove(nodeId: string): Promise<void> {
    return this.#changeMembers(`${nodeId} is not removed`, (present) => {
      const wanted = withoutMember(present, nodeId);
      if (membersOf(present).has(nodeId) && wanted.voters.length > 0) return wanted;
      throw new LogError("INVALID_ARGUMENT", "it is not a member, or the only voter");
    });
  }

  /** Lets a member of the group read up to `count` records and commit its position. */
  consume(count: number): Promise<void> {
    return this.#atLeader(`The group ${GROUP} reads nothing`, async () => {
      const program = new ClientProcess(this.#simulation, seededRandom(0));
      await using client = await program.connect();
      using scope = new Scope().limit(program.process.scheduler, CALL_TIMEOUT_MS);
      await using group = client.group(GROUP, {
        signal: scope.signal,
        onTrimmed: "skip-to-start",
        autoCommit: true,
      });
      let read = 0;
      for await (const record of group) {
        if (++read < count && group.lag > read) continue;
        await group.commit(record);
        break;
      }
    });
  }

  #changeMembers(refusal: string, change: (present: Membership) => Membership): Promise<void> {
    return this.#atLeader(refusal, async ({ node }) => {
      const members = node?.defaultLog.replica().members;
      await members?.change(change(members.present()));
    });
  }

  async #atLeader(refusal: string, work: (leader: SimHost) => Promise<void>): Promise<void> {
    const leader = leaderOf(this.#simulation);
    try {
      if (leader === undefined) throw new LogError("NO_QUORUM", "no node leads");
      await work(leader);
    } catch (thrown) {
      const { message, outcome } = LogError.from(thrown);
      const what = outcome === "unknown" ? "The outcome of a change is unknown" : refusal;
      this.#simulation.record("refused", undefined, { what, reason: message });
    }
  }
}

/** Returns the running leader with the highest term. */
export function leaderOf({ running }: Simulation): SimHost | undefined {
  const termOf = ({ node }: SimHost): number => node?.defaultLog.status().raft?.currentTerm ?? 0;
  return running.filter(isLeader).sort((a, b) => termOf(b) - termOf(a))[0];
}
