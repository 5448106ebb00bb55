import { DEFAULT_LOG, type LogId } from "../common/log-id.ts";
import type { StoredText } from "./kafka-generations.ts";

/** A committed offset takes about this many bytes of a checkpoint, without name and metadata. */
const POSITION_BYTES = 220;

interface Position {
  readonly name: string;
  readonly source?: LogId | undefined;
  readonly metadata?: StoredText | undefined;
}

/** Running totals of what Kafka groups store, so that an offset commit need not scan all groups. */
export class KafkaUsage {
  /**
   * For each log that Kafka groups read, the number of offsets that they have committed for it, and
   * the total length of those groups' names.
   */
  readonly sources = new Map<LogId, { readonly positions: number; readonly nameBytes: number }>();
  metadataBytes = 0;
  generationBytes = 0;
  #positionBytes = 0;

  /** The approximate size of all Kafka groups in a checkpoint. */
  get imageBytes(): number {
    return this.#positionBytes + this.metadataBytes + this.generationBytes;
  }

  /** Adds a group's committed offset to the totals (`sign` 1), or removes it (`sign` -1). */
  count({ metadata, name, source = DEFAULT_LOG.id }: Position, sign: 1 | -1): void {
    const before = this.sources.get(source);
    const positions = (before?.positions ?? 0) + sign;
    const nameBytes = (before?.nameBytes ?? 0) + sign * name.length;
    if (positions === 0) this.sources.delete(source);
    else this.sources.set(source, { positions, nameBytes });
    this.metadataBytes += sign * (metadata?.text.length ?? 0);
    this.#positionBytes += sign * (POSITION_BYTES + name.length);
  }
}
