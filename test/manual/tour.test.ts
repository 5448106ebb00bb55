import { readFileSync } from "node:fs";
import { dirname, relative } from "node:path";
import { describe, expect, it } from "vitest";

const read = (path: string): string => readFileSync(`docs/${path}`, "utf8").trim();

const TOUR = [...read("README.md").matchAll(/^(\d+)\. \[(.*)\]\((.*)\)$/gm)].map(
  ([, number, name, path = ""]) => ({ title: `${number}. ${name}`, path, text: read(path) }),
);

describe("the tour", () => {
  it("has fourteen pages, with the numbers and titles of the index", () => {
    expect(TOUR).toHaveLength(14);

    for (const [at, { title, text }] of TOUR.entries()) {
      expect(Number.parseInt(title, 10)).toBe(at + 1);
      expect(text.split("\n")[0]).toBe(`# ${title}`);
    }
  });

  it("ends each page with a link to the next", () => {
    for (const [at, next] of TOUR.slice(1).entries()) {
      const { path, text } = TOUR[at]!;
      const link = `[${next.title}](${relative(dirname(path), next.path)})`;
      expect(text.split("\n").at(-1)).toBe(`Next: ${link}`);
    }
  });

  it("has at most 15 000 words", () => {
    expect(TOUR.flatMap(({ text }) => text.split(/\s+/)).length).toBeLessThanOrEqual(15_000);
  });
});
