import { execFileSync } from "node:child_process";
import { gzipSync } from "node:zlib";
import { describe, expect, it } from "vitest";
import { TextMarks } from "../../../src/wire/records/input-encoding.ts";

const PLAIN = "o-1,two teas\no-2,un café\n";
const WINDOWS = PLAIN.replaceAll("\n", "\r\n");
const MARK = "\uFEFF";

function warningFor(input: Buffer, as: "lines" | "whole" = "lines"): string | undefined {
  const marks = new TextMarks(as);
  const text = input.toString("latin1");
  const pieces = as === "whole" ? [text] : text.replace(/\n$/, "").split("\n");
  for (const piece of pieces) marks.note(Buffer.from(piece, "latin1"));
  return marks.warning;
}

/** Runs the command that the warning advises. */
function filtered(input: Buffer, warning = ""): string {
  const [, command = "false"] = warning.split("through: ");
  return execFileSync("sh", ["-c", command], { input }).toString();
}

describe("The warning about input that is stored byte for byte", () => {
  it.each<[string, Buffer]>([
    ["begins with a byte order mark;", Buffer.from(MARK + PLAIN)],
    ["has \\r at the end of lines;", Buffer.from(WINDOWS)],
    ["begins with a byte order mark and has \\r", Buffer.from(MARK + WINDOWS)],
    ["ends its lines with \\r alone", Buffer.from(PLAIN.replaceAll("\n", "\r"))],
    ["is UTF-16 and has \\r", Buffer.from(MARK + WINDOWS, "utf16le")],
    ["is UTF-16;", Buffer.from(MARK + PLAIN, "utf16le").swap16()],
    ["is UTF-16;", Buffer.from(PLAIN, "utf16le")],
    ["is UTF-16;", Buffer.from(PLAIN, "utf16le").swap16()],
  ])("says that it %s and names a command that makes plain text", (finding, input) => {
    for (const as of ["lines", "whole"] as const) {
      const warning = warningFor(input, as);
      expect(warning).toContain(`the input ${finding}`);
      expect(filtered(input, warning)).toBe(PLAIN);
    }
  });

  it.each<[string, Buffer]>([
    ["has byte order marks", Buffer.from(MARK + PLAIN.replace("\n", `\n${MARK}`))],
    ["has \\r at the end of lines", Buffer.from(PLAIN.replace(/\n$/, "\r\n"))],
    ["is compressed with gzip", gzipSync(PLAIN)],
  ])("says of lines that the input %s", (finding, input) => {
    const warning = warningFor(input);
    expect(warning).toContain(finding);
    expect(filtered(input, warning)).toBe(PLAIN);
  });

  it.each<[string, Buffer, "lines" | "whole"]>([
    ["plain text", Buffer.from(PLAIN), "lines"],
    ["a line with a progress bar", Buffer.from("10%\r100%\ndone\n"), "lines"],
    ["an image", Buffer.from("89504e470d0a1a0a0000000d49484452", "hex"), "whole"],
    ["binary lines", Buffer.from("00010aff020d0a", "hex"), "lines"],
    ["digits between zero bytes", Buffer.from("000000010000000200000003", "hex"), "whole"],
    ["a compressed value", gzipSync(PLAIN), "whole"],
    ["no input", Buffer.alloc(0), "whole"],
  ])("is absent for %s", (_, input, as) => {
    expect(warningFor(input, as)).toBeUndefined();
  });
});
