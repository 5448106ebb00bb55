import { describe, expect, it } from "vitest";
import { COURSE } from "../../src/view/lessons/course.ts";
import { balsa } from "./run-balsa.ts";
import { TemporaryCluster } from "./temporary-cluster.ts";

const STEPS_OF_KILL = 3;

function countOf(text: string, output: string): number {
  return output.split(text).length - 1;
}

describe("balsa lesson", () => {
  it("lists the course", async () => {
    const { code, stdout } = await balsa(["lesson"]);
    expect(code).toBe(0);
    const ids = stdout
      .toString()
      .split("\n")
      .slice(1, -1)
      .map((line) => line.split(" ")[0]);
    expect(ids).toEqual(COURSE.map(({ id }) => id));
    const listed: unknown = JSON.parse((await balsa(["lesson", "--json"])).stdout.toString());
    expect(listed).toMatchObject(COURSE.map((_, at) => ({ number: at + 1 })));
  });

  it("lists the numbers of the manual, but not in the values for scripts", async () => {
    const table = (await balsa(["lesson"])).stdout.toString();
    const simple = (await balsa(["lesson", "-w", "simple"])).stdout.toString();

    expect(table).toMatch(/^kill +3\. Kill/m);
    expect(table).toMatch(/^stream +10b\. /m);
    expect(simple).toMatch(/^kill\tKill/m);
  });

  it.each([
    ["10", "power"],
    ["10b", "stream"],
    ["21", "stream"],
  ])("takes %s for the lesson %s", async (number, id) => {
    const { title } = COURSE.find((one) => one.id === id)!;

    const { stderr } = await balsa(["lesson", number]);

    expect(stderr).toContain(`"${title}" needs simulated nodes`);
  });

  it("runs a lesson in simulated nodes, and gives the answer at the end", async () => {
    const { code, stdout } = await balsa(["lesson", "kill", "--sandbox"]);
    const text = stdout.toString();
    expect(code).toBe(0);
    expect(countOf("✓ done", text)).toBe(STEPS_OF_KILL);
    expect(text.trimEnd().split("\n\n").slice(-2)).toEqual([
      expect.stringContaining("The answer: They all stay"),
      "The next lesson: balsa lesson majority --sandbox",
    ]);
  });

  it("explains a lesson that does not exist, and one that needs simulated nodes", async () => {
    const unknown = await balsa(["lesson", "kil"]);
    expect(unknown.code).toBe(3);
    expect(unknown.stderr).toContain("did you mean kill?");
    const simulated = await balsa(["lesson", "power"]);
    expect(simulated.code).toBe(3);
    expect(simulated.stderr).toContain("balsa lesson power --sandbox");
  });

  it("follows what is done to real processes in another terminal", async () => {
    await using cluster = await TemporaryCluster.create();
    await cluster.up();
    const lesson = cluster.start("lesson", "kill");
    await lesson.says("balsa cluster kill leader");
    expect(countOf("✓ done", lesson.output)).toBe(0);
    await cluster.balsa(["cluster", "kill", "leader"]);
    await lesson.says("balsa cluster restart");
    expect(countOf("✓ done", lesson.output)).toBe(STEPS_OF_KILL - 1);
    await cluster.balsa(["cluster", "restart"]);
    expect((await lesson.finished).code).toBe(0);
    expect(countOf("✓ done", lesson.output)).toBe(STEPS_OF_KILL);
  });
});
