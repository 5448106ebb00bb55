import { describe, expect, it } from "vitest";
import type { Effect } from "../../src/raft/index.ts";
import { CoreCluster } from "./support/core-cluster.ts";

const VOTERS = ["n1", "n2", "n3"];
const LEARNERS = ["n4", "n5"];

/** Returns a cluster of three voters and two learners, and a list that collects their effects. */
function withLearners() {
  const effects: Effect[] = [];
  const cluster = new CoreCluster([...VOTERS, ...LEARNERS], {
    founders: VOTERS,
    onStep: (_node, _event, ofStep) => void effects.push(...ofStep),
  });
  cluster.startAll();
  const leader = cluster.elect();
  leader.change(VOTERS, LEARNERS);
  cluster.run(1000);
  const followers = VOTERS.filter((voter) => voter !== leader.nodeId);
  return { cluster, effects, followers, leader };
}

describe("a leader that reaches only its learners", () => {
  function cutOff() {
    const { cluster, followers, ...rest } = withLearners();
    for (const follower of followers) cluster.cut(rest.leader.nodeId, follower);
    return { cluster, ...rest, committed: rest.leader.status.commitIndex };
  }

  it("commits no entry", () => {
    const { cluster, committed, leader } = cutOff();
    leader.propose(["a"]);
    cluster.settle();
    for (const id of LEARNERS) expect(cluster.node(id).status.durableIndex).toBe(committed + 1);
    expect(leader.status.commitIndex).toBe(committed);
  });

  it("cannot make them voters in place of its followers", () => {
    const { cluster, committed, leader } = cutOff();
    leader.change([leader.nodeId, ...LEARNERS], []);
    cluster.settle();
    for (const id of LEARNERS) expect(cluster.node(id).status.durableIndex).toBe(committed + 1);
    expect(leader.status.commitIndex).toBe(committed);
  });

  it("begins no second change before the first one is committed", () => {
    const { cluster, committed, effects, leader } = cutOff();
    leader.change(VOTERS, ["n4"]);
    cluster.settle();
    leader.change(VOTERS, []);
    expect(effects.at(-1)).toMatchObject({ type: "rejectProposals", reason: "membersChanging" });
    expect(leader.status.configuration.index).toBe(committed + 1);
  });
});

describe("a voter that has become a learner", () => {
  it("does not stand for election once it knows that the change is committed", () => {
    const { cluster, followers, leader } = withLearners();
    leader.change(followers, [leader.nodeId]);
    cluster.settle();
    const { commitIndex, configuration } = leader.status;
    expect(configuration).toMatchObject({ index: commitIndex, membership: { voters: followers } });
    leader.expire();
    expect(leader.status.role).toBe("follower");
  });
});
