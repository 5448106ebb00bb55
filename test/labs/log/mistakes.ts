import type { Rule } from "../../../src/labs/log/rules.ts";
import type { Part } from "../../../src/labs/log/steps.ts";
import { type Edits, solutionOf } from "../whole-solution.ts";

export function solution(name: string, edits: Edits = {}): string {
  return solutionOf("log", "/** Opens the log", name, edits);
}

const CHECK = "if (this.crc32(bytes.subarray(4)) !== header.getUint32(0)) return undefined;";
const CUT = "this.disk.truncate(this.active, this.size);";
const CUT_AND_SYNC = `${CUT} this.disk.sync(this.active);`;
const KEEP_TAIL = "this.size = this.disk.size(this.active);";
const WRITE = "this.disk.write(this.active, start, joined(frames));";
const CREATE = "this.disk.write(this.active, 0, new Uint8Array());";
const ROLL = "this.writeIndex(this.base);";
const INDEX = "this.replace(`${base}.index`, slots);";
const POP = "this.removeSegment(this.bases.pop()!);";
const SAVE = 'this.replace("snapshot", encoder.encode(JSON.stringify(this.saved)));';
const REWRITE =
  "this.replace(`${base}.log`, joined(kept.map((one) => this.encode(one.offset, one))));";
const KEPT = "joined(kept.map((one) => this.encode(one.offset, one)))";
const BEHIND = "(value !== null || offset >= (this.saved?.offset ?? Infinity))";

/** A scenario that finds the mistake saves the tests the time of the scenarios before it. */
type Mistake = readonly [rule: Rule, edits: Edits, scenario?: string];

/** Typical mistakes, as edits of the plain solution, with the part and the rule that find them. */
export const MISTAKES: Readonly<Record<Part, Readonly<Record<string, Mistake>>>> = {
  records: {
    "does not sync an append": ["Durability", { [`${WRITE} this.disk.sync(this.active);`]: WRITE }],
    "does not sync the name of a new file": [
      "Durability",
      { [`${CREATE} this.disk.syncDirectory();`]: CREATE },
    ],
    "has no checksum": ["Right Records", { [CHECK]: "" }],
    "takes zeros for a record": [
      "Right End",
      {
        "frame.subarray(4)": "frame.subarray(HEADER)",
        "bytes.subarray(4)": "bytes.subarray(HEADER)",
      },
    ],
    "expects a whole header": [
      "No Exception",
      { "header.byteLength < HEADER": "header.byteLength === 0" },
    ],
    "does not cut a torn tail": ["Right Records", { [CUT]: `if (end < Infinity) ${CUT}` }],
    "appends behind a torn tail": ["Durability", { [CUT]: KEEP_TAIL }],
    "appends behind a header without its record": [
      "Durability",
      {
        [CUT]: KEEP_TAIL,
        [WRITE]: `this.disk.write(this.active, start, joined(frames).subarray(0, HEADER));
        this.disk.write(this.active, start + HEADER, joined(frames).subarray(HEADER));`,
      },
    ],
    "does not sync the cut of a torn tail": [
      "Right End",
      { [CUT_AND_SYNC]: `this.disk.sync(this.active); ${CUT}` },
    ],
    "does not sync what a start shows": [
      "Durability",
      { [CUT_AND_SYNC]: `if (this.size < this.disk.size(this.active)) { ${CUT_AND_SYNC} }` },
    ],
    "does not sync the directory at a start": [
      "Durability",
      { "disk.syncDirectory(); const names": "const names" },
    ],
    "rewrites the file in a recovery": [
      "Durability",
      {
        [CUT]: `this.disk.write(this.active, 0, this.disk.read(this.active, 0, this.size)); ${CUT}`,
      },
    ],
    "takes an empty value for a deletion": [
      "Right Records",
      { "value === null ? 0": "!value ? 0" },
    ],
    "counts characters and not bytes": ["Durability", { "8, keyBytes.length": "8, key.length" }],
    "drops a leading U+FEFF": ["Right Records", { "ignoreBOM: true": "" }],
    "has 16 bits for the length of a key": [
      "Durability",
      { "8, keyBytes.length": "8, keyBytes.length & 0xffff" },
      "many-appends",
    ],
    "copies the whole file for an append": [
      "Byte Limit",
      {
        [WRITE]:
          "this.replace(this.active, joined([this.disk.read(this.active, 0, start), ...frames]));",
      },
    ],
  },
  segments: {
    "never begins a new segment": ["Byte Limit", { "this.size >= this.segmentBytes": "false" }],
    "sorts the names as text": ["Durability", { "this.bases.sort((a, b) => a - b);": "" }],
    "does not sync an index": [
      "Durability",
      { [INDEX]: "this.disk.write(`${base}.index`, 0, slots);" },
    ],
    "trusts an index that is ahead of its segment": [
      "No Gap",
      {
        [WRITE]: `${WRITE} if (this.bases.length > 1) this.writeIndex(this.base);`,
        "this.size = frames.at(-1)?.end ?? 0;": `this.size = frames.at(-1)?.end ?? 0;
        const index = this.base + ".index";
        const slots = this.disk.list().includes(index) ? this.disk.size(index) / 4 : 0;
        while (this.positions.length < slots) this.positions.push(this.size);`,
      },
    ],
    "reads all segments at a start": [
      "Byte Limit",
      { "if (!names.includes(`${base}.index`))": "" },
    ],
    "scans a segment for a lookup": [
      "Byte Limit",
      {
        "const position = this.positionOf(base, offset);":
          "const position = this.scan(base).find((one) => one.offset === offset)?.position;",
      },
    ],
  },
  truncation: {
    "keeps cut records in an index": [
      "Durability",
      { [ROLL]: `if (!this.disk.list().includes(this.base + ".index")) ${ROLL}` },
    ],
    "removes the oldest segment of a cut first": [
      "No Gap",
      {
        "while (this.base > offset) {": `for (const base of this.bases.filter((b) => b > offset)) {
      this.bases.splice(this.bases.indexOf(base), 1); this.bases.push(base);`,
      },
    ],
    "does not sync the removals of a cut": [
      "Right End",
      { [`${POP} this.disk.syncDirectory();`]: POP },
    ],
    "deletes segments before the snapshot is durable": [
      "Durability",
      { [SAVE]: `if (offset <= this.nextOffset()) this.dropCovered(); ${SAVE}` },
      "snapshots",
    ],
    "overwrites the snapshot in place": [
      "No Exception",
      {
        [SAVE]: `const bytes = encoder.encode(JSON.stringify(this.saved));
      this.disk.write("snapshot", 0, bytes); this.disk.truncate("snapshot", bytes.length);
      this.disk.sync("snapshot"); this.disk.syncDirectory();`,
      },
    ],
    "uses a temporary file that is left over": [
      "No Exception",
      { 'if (names.includes("temporary")) disk.remove("temporary");': "" },
      "snapshots",
    ],
    "takes an empty state for no snapshot": [
      "Whole Snapshot",
      { "return this.saved;": "return this.saved?.state ? this.saved : undefined;" },
      "odd-states",
    ],
    "ignores a snapshot past the end": [
      "Durability",
      { "if (covered > this.nextOffset()) this.begin(covered);": "" },
    ],
    "does not finish a snapshot at a start": [
      "No Gap",
      {
        "this.dropCovered(); for (const base":
          "if (this.saved?.offset! > this.nextOffset()) this.dropCovered(); for (const base",
      },
      "snapshots",
    ],
    "deletes a segment that the snapshot covers in part": [
      "Durability",
      { "this.bases[1]! <= covered": "this.bases[0]! < covered" },
    ],
    "never deletes a segment": [
      "Byte Limit",
      { "this.bases[1]! <= covered": "covered === this.base" },
    ],
  },
  compaction: {
    "renames before it syncs": [
      "Newest Stays",
      {
        [REWRITE]: `this.disk.write("temporary", 0, ${KEPT});
      this.disk.rename("temporary", base + ".log"); this.disk.sync(base + ".log");`,
      },
    ],
    "keeps the old index of a new segment": [
      "Right Records",
      { "this.removeIndex(base); this.disk.syncDirectory();": "" },
    ],
    "keeps the tail of a killed compaction's file": [
      "Deleted Stays Deleted",
      {
        [`${REWRITE} this.writeIndex(base);`]: `this.disk.write("compacted", 0, ${KEPT});
      this.disk.sync("compacted"); this.disk.rename("compacted", base + ".log");
      this.disk.syncDirectory();
      this.writeIndex(base, kept.length);`,
        "writeIndex(base: number) { const frames = this.scan(base);":
          "writeIndex(base, count) { const frames = this.scan(base).slice(0, count);",
        "const frames = this.scan(base); const kept": `const frames = this.scan(base).filter(
        (one) => this.read(one.offset)); const kept`,
      },
      "three-compactions",
    ],
    "compacts the newest segment first": [
      "Deleted Stays Deleted",
      { "of closed)": "of closed.toReversed())" },
      "deletions",
    ],
    "drops a deletion behind a snapshot": [
      "Deleted Stays Deleted",
      { [BEHIND]: "value !== null" },
      "deletion-behind-a-snapshot",
    ],
    "drops a deletion at the snapshot's offset": [
      "Deleted Stays Deleted",
      { "offset >= (this.saved": "offset > (this.saved" },
      "deletion-behind-a-snapshot",
    ],
    "removes emptied segments without a sync between": [
      "Deleted Stays Deleted",
      {
        "frames.length) continue;": `frames.length) continue;
        if (kept.length === 0) {
          this.removeSegment(this.bases.splice(this.bases.indexOf(base), 1)[0]!);
          continue;
        }`,
      },
      "emptied-segments",
    ],
    "lets a record past `before` supersede": [
      "Newest Stays",
      { "if (offset < before) newest": "newest" },
    ],
    "compacts an empty value away": [
      "Newest Stays",
      { "(value !== null ||": "(value ||" },
      "odd-compaction",
    ],
    "keeps the keys in a plain object": [
      "Newest Stays",
      {
        "new Map<string, number>();": "{};",
        "newest.set(key, offset)": "newest[key] = offset",
        "newest.get(key)": "newest[key]",
      },
      "odd-compaction",
    ],
    "compacts only segments of which nothing stays": [
      "Byte Limit",
      { "kept.length === frames.length": "kept.length > 0" },
    ],
    "never drops a deletion": ["Byte Limit", { [BEHIND]: "true" }],
  },
};
