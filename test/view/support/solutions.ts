import { expect } from "vitest";
import type { Student } from "./student.ts";

const LEADER = "leads term";
const FOLLOWER = "follows";
const DOWN = "is down";
const ALL = ["n1", "n2", "n3"];

const appending =
  (student: Student, clicks = 1) =>
  async () => {
    for (let click = 0; click < clicks; click++) await student.click("Append");
  };

/** The clicks of a student for each lesson, as its steps and hints describe them. */
export const SOLUTIONS: Readonly<Record<string, (student: Student) => Promise<void>>> = {
  leader: (student) => student.until(2),
  async entry(student) {
    await student.click("Append");
    await student.until(2);
  },
  async kill(student) {
    await student.on(LEADER, "Kill");
    await student.until(2);
    await student.on(DOWN, "Start");
    await student.until(3);
  },
  async majority(student) {
    for (const node of await followersOf(student)) await student.click(`Kill: ${node}`);
    await student.until(2);
    await student.on(DOWN, "Start");
    await student.until(3);
  },
  async partition(student) {
    const old = await student.on(LEADER, "Isolate");
    await student.until(2);
    await student.click(`Reconnect: ${old}`);
    await student.until(3);
  },
  async matching(student) {
    await student.on(FOLLOWER, "More");
    await student.click(/^Drop the next entries/);
    await student.until(1);
    await student.on(LEADER, "Isolate");
    await student.until(2);
    await killNewLeader(student);
    await student.click("Reconnect all");
    await student.until(3);
    await student.on(DOWN, "Start");
    await student.until(4);
  },
  async pause(student) {
    await student.on(LEADER, "Pause");
    await student.until(1);
    await student.on("is paused", "Resume");
    await student.until(2);
  },
  split: (student) => student.until(2),
  async figure8(student) {
    const first = await student.on(LEADER, "Isolate");
    await student.until(1);
    const second = await killNewLeader(student);
    await student.until(2);
    await student.click("Reconnect all");
    await student.until(3);
    await student.click(`Kill: ${first}`);
    await student.click(`Start: ${second}`);
    await student.until(4);
  },
  async power(student) {
    for (const node of ALL) await student.click(`Cut power: ${node}`);
    await student.until(1);
    for (const node of ALL) await student.click(`Start: ${node}`);
    await student.until(2);
  },
  async reader(student) {
    await student.click("Isolate: n3");
    await student.until(1);
    await student.click("Reconnect: n3");
    await student.until(2);
  },
  async once(student) {
    await student.on(LEADER, "Kill");
    await student.until(2);
    await student.on(DOWN, "Start");
    await student.until(3);
  },
  async membership(student) {
    await student.click("Add a node");
    await student.until(1);
    for (const node of ["n1", "n4"]) await student.click(`Kill: ${node}`);
    await student.until(2);
    await student.click("Start: n4");
    await student.until(3);
    await student.click("More: n1");
    await student.click("Remove: n1");
    await student.until(4);
  },
  async segments(student) {
    await student.until(1, appending(student));
    await student.click("Settings");
    await student.type("segment.bytes", "600");
    await student.until(2, appending(student));
  },
  async lookup(student) {
    await student.click("Find");
    await student.type("Offset", "137");
    await student.until(1);
    expect(await student.details.innerText()).toMatch(/2 reads.*offset 137 is record 3 of 5/s);
    await student.details.getByText("Dense, as here:").waitFor();
    await student.type("Offset", "574");
    await student.until(2);
    await student.click("Find time");
    await student.until(3);
  },
  async recovery(student) {
    await student.click("Recovery");
    await student.click("Tear a write: n1");
    await student.until(1);
    await student.click("Start: n1");
    await student.until(2);
    expect(await student.details.innerText()).toMatch(/cut \d+ bytes \(never acknowledged\)/);
    await student.details.getByText(/The node has cut \d+ bytes off/).waitFor();
    await student.click("Delete an index: n1");
    await student.until(3);
    await student.click("Start: n1");
    await student.until(4);
    expect(await student.details.innerText()).toContain("was absent; rebuilt from the frames");
  },
  retention: (student) => student.until(1, appending(student, 3)),
  async snapshot(student) {
    await student.on(FOLLOWER, "Kill");
    await student.click("Append");
    await student.until(2);
    await student.on(DOWN, "Start");
    await student.until(3);
  },
  async compaction(student) {
    await student.until(2, appending(student));
    await student.details.locator(".key-grid .dropped").first().waitFor();
    await student.click("Close the details");
    await student.point(".compacted on n1");
    await student.details.getByText("removed by compaction").first().waitFor();
  },
  async bit(student) {
    await student.on(FOLLOWER, "More");
    await student.click(/^Flip a bit/);
    await student.until(3);
  },
  async stream(student) {
    await student.click("Append");
    await student.until(2);
    await student.on(FOLLOWER, "More");
    await student.click(/^Slow disk/);
    await student.until(3);
    await student.click("Append");
    await student.until(5);
  },
};

async function followersOf({ page }: Student): Promise<string[]> {
  const titles = page.locator(".lane-head b", { hasText: FOLLOWER });
  await titles.nth(1).waitFor();
  return (await titles.allInnerTexts()).map((title) => title.slice(0, 2));
}

/** The first line of the page begins with the leader of the highest term. */
async function killNewLeader(student: Student): Promise<string> {
  const firstLine = await student.page.locator("header.top").getByRole("status").innerText();
  const node = firstLine.slice(0, 2);
  await student.click(`Kill: ${node}`);
  return node;
}
