import { expect, it } from "vitest";
import { GuideFolder } from "./guide-folder.ts";
import { adapted, ELECTIONS, shellBlocks } from "./pages.ts";

/** On a busy machine, seconds say nothing. So the test waits until n1 asks for votes. */
const WITHOUT_TIMES = {
  "sleep 3": "until balsa why leader n1 2>&1 | grep -q 'too few'; do sleep 0.2; done",
};

/** These are the events of an election in which one node has voted for the winner. */
const ELECTION = new RegExp(
  [
    String.raw` (n\d) +(\d+) +election\.started `,
    String.raw` n\d +\2 +vote\.granted +candidateId=\1 standingFor=\2 preVote=false\n`,
    String.raw` \1 +\2 +election\.won +term=\2\n`,
  ].join("[^]*"),
);

it("The guide to elections shows the votes, and a node that is behind never wins", async () => {
  const folder = await GuideFolder.create();
  const [killing = "", ...behind] = shellBlocks(ELECTIONS).map((block) =>
    block.replaceAll(/^balsa (append|wait)/gm, "$& --timeout 4m"),
  );
  await folder.run("balsa cluster up --detach");

  const first = await folder.run(killing);
  const second = await folder.run(adapted(behind.join(""), WITHOUT_TIMES));

  expect(first).toMatch(ELECTION);
  expect(second).toContain("asks for votes, and has too few");
  expect(second).toMatch(/^leader: n2 leads/m);
  expect(second).toMatch(/ n1 +\d+ +vote\.granted +candidateId=n2 .* preVote=false$/m);
});
