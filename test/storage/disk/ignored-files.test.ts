import { expect, it } from "vitest";
import { withoutIgnored } from "../../../src/storage/disk/ignored-files.ts";

it.each([
  ".DS_Store",
  "._journal",
  "Thumbs.db",
  "Desktop.ini",
  ".directory",
  ".journal.swp",
  ".#journal",
  "#journal#",
  "journal~",
  ".gitkeep",
])("The file %s is ignored beside the journal", (name) => {
  expect(withoutIgnored([name, "journal"])).toEqual(["journal"]);
});

it("A file that may be Balsa's data, or that shows a foreign folder, is not ignored", () => {
  const names = ["journal~", "#journal#", ".journal.icloud", "log", "log copy", ".bashrc"];
  expect(withoutIgnored(names)).toEqual(names);
});
