import { readdirSync, readFileSync } from "node:fs";
import { expect, it } from "vitest";

const DIAGRAMS = readdirSync("docs/guide").flatMap((page) => {
  const text = readFileSync(`docs/guide/${page}`, "utf8");
  const links = [...text.matchAll(/\]\(\.\.\/images\/(.+?\.svg)\)/g)];
  return links.map(([, file]) => ({ file, page, text }));
});

it.each(DIAGRAMS)("$file names only entries that $page has too", ({ file, text }) => {
  const words = readFileSync(`docs/images/${file}`, "utf8").replaceAll(/<.*?>/g, " ");
  const indexes = words.match(/(?<=\bentr(?:y|ies) (?:\d+ (?:to|and) )?)\d+/g) ?? [];

  expect(text.match(/\d+/g)).toEqual(expect.arrayContaining(indexes));
});
