import type { LogIndex } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import type { Frame } from "../../common/frame.ts";
import type { EntryId } from "../../raft/index.ts";
import type { CorruptEntry, EntryPresence } from "../types.ts";
import type { FrameReader } from "./frame-reader.ts";
import type { LogContents, Segment } from "./log-contents.ts";
import type { LogHalt } from "./log-halt.ts";
import { frameOf, type SealedRepair } from "./rebuild.ts";
import type { OpenSegment } from "./segment.ts";
import type { LogWriter } from "./writer.ts";

/** An entry as another node identifies it: by index, term and chain. */
type ChainedEntry = EntryId & { readonly chain: number };

/** Repairs corrupt entries, and tells other nodes whether this log has an entry. */
export class EntryRewriter {
  readonly #contents: LogContents;
  readonly #reader: FrameReader;
  readonly #sealedRepair: SealedRepair;
  readonly #writer: LogWriter;
  readonly #halt: LogHalt;

  constructor(
    contents: LogContents,
    reader: FrameReader,
    sealedRepair: SealedRepair,
    writer: LogWriter,
    halt: LogHalt,
  ) {
    this.#contents = contents;
    this.#reader = reader;
    this.#sealedRepair = sealedRepair;
    this.#writer = writer;
    this.#halt = halt;
  }

  /** Repairs those corrupt entries whose frames are still in memory. */
  repairFromMemory(entries: readonly CorruptEntry[]): void {
    for (const { index } of entries) {
      const run = this.#contents.cache.read(index, 1, index);
      if (run !== undefined) this.repair(Buffer.concat(run.chunks)).catch(this.#halt.fail);
    }
  }

  /** Implements `WriteAheadLog.possession`. */
  async possession(wanted: ChainedEntry): Promise<EntryPresence> {
    const { faults, terms } = this.#contents;
    const { index, term, chain } = wanted;

    while (await this.#has(wanted)) {
      if (faults.has(index)) return { kind: "haveFaulty" };
      try {
        const { chunks, prevChain } = await this.#reader.read(index, 1, index);
        const frame = Buffer.concat(chunks);
        // The entry may have been truncated and replaced during the read.
        if (frameOf(frame, prevChain)?.header.chain === chain) return { kind: "have", frame };
      } catch (thrown) {
        if (!(thrown instanceof LogError)) throw thrown;
      }
    }

    // A different chain at the same index and term means corruption or divergence. The answer must
    // not be `dontHave` then, because a leader truncates its log based on such answers. For the
    // same reason, a node never answers `dontHave` for an entry that it has trimmed.
    const gone = index <= this.#contents.start.last.index;
    return { kind: gone || terms.idAt(index)?.term === term ? "haveFaulty" : "dontHave" };
  }

  async #has({ index, term, chain }: ChainedEntry): Promise<boolean> {
    const { segments, terms } = this.#contents;
    if (terms.idAt(index)?.term !== term) return false;
    try {
      const indexEntry = await this.#reader.indexEntry(segments.holding(index), index);
      return indexEntry.chain === chain;
    } catch (thrown) {
      if (thrown instanceof LogError) return false;
      throw thrown;
    }
  }

  /** Implements `WriteAheadLog.repair`. */
  async repair(given: Uint8Array): Promise<void> {
    const { faults, segments } = this.#contents;
    const bytes = Uint8Array.from(given);
    const index = frameOf(bytes, undefined)?.header.index;
    if (index === undefined) throw refused("the bytes are not one whole frame");

    for (let entry = faults.get(index); entry !== undefined; entry = faults.get(index)) {
      const segment = segments.holding(index);
      const frame = await this.#verified(segment, entry, bytes).catch((thrown: unknown) => {
        if (faults.get(index) === entry) throw thrown;
      });
      if (frame === undefined || faults.get(index) !== entry) continue;
      if (segment.sealed) await this.#sealedRepair.putBack(entry, frame);
      else await this.#repairOpen(segment, entry, frame);
    }
  }

  async #verified(segment: Segment, entry: CorruptEntry, bytes: Uint8Array): Promise<Frame> {
    const { index, term, chain } = entry;
    const indexEntry = await this.#reader.indexEntry(segment, index);
    const before = (index - 1) as LogIndex;
    const prevChain =
      index === segment.firstIndex
        ? segment.start.prevChain
        : (await this.#reader.indexEntry(segment, before)).chain;

    const frame = frameOf(bytes, prevChain);
    if (
      frame?.header.chain !== chain ||
      frame.header.term !== term ||
      frame.header.baseOffset !== indexEntry.offset ||
      frame.header.timestamp !== indexEntry.timestamp ||
      bytes.length !== indexEntry.length
    ) {
      throw refused(`the frame is not the entry ${index} of term ${term} that this log had`);
    }
    return frame;
  }

  /**
   * Overwrites the frame in place, between appends. This is safe because no read uses the bytes of
   * a corrupt entry.
   */
  async #repairOpen(segment: OpenSegment, entry: CorruptEntry, frame: Frame): Promise<void> {
    const { faults, segments } = this.#contents;
    const { index, position } = entry;
    const done = Promise.withResolvers<void>();

    this.#writer.exclusively(async () => {
      const { files } = segment;
      if (faults.get(index) === entry && files !== undefined && segments.holds(segment)) {
        await files.log.write([frame.bytes], position);
        await files.log.sync();
        // A truncation requested during the write has already removed the entry from memory. It
        // reaches the disk after this step.
        if (faults.get(index) === entry) {
          segment.repaired(frame);
          this.#contents.repaired([index]);
        }
      }
      done.resolve();
    });

    await done.promise;
  }
}

function refused(why: string): LogError {
  return new LogError("INVALID_ARGUMENT", `an entry cannot be repaired: ${why}`);
}
