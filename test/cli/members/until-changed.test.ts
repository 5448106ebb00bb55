import { describe, expect, it } from "vitest";
import { EXIT } from "../../../src/cli/failure.ts";
import { untilLeft, untilVoter } from "../../../src/cli/members/until-changed.ts";
import { LogError } from "../../../src/common/errors.ts";

const N4 = { nodeId: "n4", role: "voter", awaitedBy: [] };
const leaving = (...awaitedBy) => [{ nodeId: "n3", role: "is being removed", awaitedBy }, N4];

/** Returns an admin that gives these answers in turn, and then repeats the last one. */
function answering(...answers) {
  return {
    members() {
      const answer = answers.length > 1 ? answers.shift() : answers[0];
      return Promise.resolve(answer);
    },
  };
}

describe("a wait that cannot reach the leader", () => {
  const admin = { members: () => Promise.reject(new LogError("UNAVAILABLE", "a:1: no route")) };

  it.each([
    ["a new voter", () => untilVoter({ admin }, "n4", 200)],
    ["a replaced node", () => untilLeft(admin, "n3", 200)],
  ])("names the address, and advises no removal of %s", async (_, wait) => {
    await expect(wait()).rejects.toMatchObject({
      message: expect.stringMatching(/^the change is accepted.*a:1: no route/),
      hint: expect.not.stringContaining("remove"),
    });
  });
});

describe("the wait for a replaced node", () => {
  it("lasts until the node has left the named logs and the cluster", async () => {
    const admin = answering(leaving("orders"), leaving(), [N4]);
    expect(await untilLeft(admin, "n3", 60_000)).toEqual([N4]);
  });

  it.each(["voter", "learner"])("ends at once if the node stays as a %s", async (role) => {
    const members = [{ nodeId: "n3", role, awaitedBy: [] }, N4];
    expect(await untilLeft(answering(members, [N4]), "n3", 60_000)).toEqual(members);
  });

  it("goes on beyond the timeout while the node leaves one log after another", async () => {
    const admin = answering(leaving("a", "b"), leaving("b"), leaving(), [N4]);
    expect(await untilLeft(admin, "n3", 200)).toEqual([N4]);
  });

  it.each([
    [leaving("orders"), /^n3 is replaced, but has not left .*orders yet$/],
    [leaving(), /^n3 is replaced, but has not left the cluster yet$/],
  ])("fails without progress, and says what is missing", async (members, message) => {
    await expect(untilLeft(answering(members), "n3", 1)).rejects.toMatchObject({
      exitCode: EXIT.timeout,
      message: expect.stringMatching(message),
    });
  });
});
