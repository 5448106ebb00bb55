import { describe, expect, it } from "vitest";
import { LogIndex, Offset } from "../../../src/common/brand.ts";
import { IoError, LostFileError, withOverrides } from "../../../src/storage/disk/file-system.ts";
import { newDisk, openLog } from "./support/log-bench.ts";
import { diskAfter } from "./support/tracked-prefix.ts";

const FRAMES = /0{20}\.log$/;
const BOTH_FILES = /0{20}\.(log|index)$/;

/** Opens a log with sealed segments, and then makes the files that match `lost` vanish. */
async function logWithout(lost: RegExp, Failure = LostFileError) {
  const disk = await diskAfter(
    async (tracked) => {
      await tracked.append(1, 9);
      await tracked.seal(9);
    },
    await newDisk(),
  );

  const beneath = disk.mount();
  let isLost = (_path: string) => false;
  const opened = await openLog(
    withOverrides(beneath, {
      exists: async (path) => !isLost(path) && beneath.exists(path),
      async open(path, mode, writes) {
        if (isLost(path)) {
          throw new Failure("open", `cannot open ${path}`, "put it back", undefined);
        }
        return beneath.open(path, mode, writes);
      },
    }),
  );
  isLost = (path) => lost.test(path);
  return opened;
}

describe.each([FRAMES, BOTH_FILES])("a log that has lost %s", (lost) => {
  it("scrubs its other segments", async () => {
    const { heard, log } = await logWithout(lost);
    const { bytes, roundEnded } = await log.scrub(1 << 20);
    expect(roundEnded).toBe(true);
    expect(bytes).toBeGreaterThan(500);
    expect(heard.failures).toEqual([]);
  });

  it("fails only the read that needs it", async () => {
    const { heard, log } = await logWithout(lost);
    const read = async (offset: number) => {
      const { index } = await log.locate(Offset(offset));
      return log.read(index, 1, index);
    };

    await expect(read(1)).rejects.toThrow(LostFileError);
    expect(await read(5)).toMatchObject({ first: 6 });
    expect(heard.failures).toEqual([]);
  });
});

it("stops at any other failure to open a segment", async () => {
  const { heard, log } = await logWithout(FRAMES, IoError);
  await expect(log.read(LogIndex(2), 1, LogIndex(2))).rejects.toThrow(IoError);
  expect(heard.failures).toHaveLength(1);
});
