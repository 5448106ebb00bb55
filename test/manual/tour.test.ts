import { readFileSync } from "node:fs";
import { dirname, relative } from "node:path";
import { describe, expect, it } from "vitest";
import { PAGES } from "./runnable.ts";

const read = (path: string): string => readFileSync(`docs/${path}`, "utf8").trim();

const TOUR = [...read("README.md").matchAll(/^(\d+)\. \[(.*)\]\((.*)\)$/gm)].map(
  ([, number, name, path = ""]) => ({ title: `${number}. ${name}`, path, text: read(path) }),
);

describe("the tour", () => {
  it("has eight pages, with the numbers and titles of the index", () => {
    expect(TOUR).toHaveLength(8);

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

  it("ends with three ways on", () => {
    const lastParagraph = TOUR.at(-1)?.text.split("\n\n").at(-1) ?? "";

    expect(lastParagraph.match(/(?<=\]\().*?(?=\))/g)).toEqual([
      "testing-with-processes.md",
      "deploy.md",
      "../internals/architecture.md",
    ]);
  });

  it("has all the pages of the guide that have a number or a next page", () => {
    const chained = PAGES.filter((page) => /^docs\/(guide|internals)\//.test(page)).filter((page) =>
      /^(# \d+\. |Next: )/m.test(readFileSync(page, "utf8")),
    );

    expect(new Set(chained)).toEqual(new Set(TOUR.map(({ path }) => `docs/${path}`)));
  });

  it("has at most 7500 words", () => {
    expect(TOUR.flatMap(({ text }) => text.split(/\s+/)).length).toBeLessThanOrEqual(7500);
  });
});
