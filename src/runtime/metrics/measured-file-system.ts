import type { Clock } from "../../common/ports.ts";
import {
  altered,
  byteLengthOf,
  type File,
  type FileSystem,
} from "../../storage/disk/file-system.ts";
import { doublingBounds, type NodeMetrics } from "./metrics.ts";

/** 50 µs, below what any disk syncs in, to 1.6 s, far above what a cluster can live with. */
const SYNC_SECONDS = doublingBounds(50e-6, 16);
/** 256 bytes, a record of its own, to 64 MiB, a whole segment. */
const WRITE_BYTES = doublingBounds(256, 19);

/**
 * Measures the writes into the `.log` files of segments. All other calls go straight to the file
 * system beneath. Only for a real machine.
 */
export function measuredFileSystem(
  beneath: FileSystem,
  clock: Clock,
  metrics: NodeMetrics,
): FileSystem {
  const syncing = metrics.histogram(
    "balsa_wal_fsync_duration_seconds",
    "Time until the disk had each write into a segment's log file.",
    SYNC_SECONDS,
  );
  const writing = metrics.histogram(
    "balsa_wal_write_duration_seconds",
    "Time of each write into a segment's log file, with its sync where one call does both.",
    SYNC_SECONDS,
  );
  const batches = metrics.histogram(
    "balsa_wal_batch_bytes",
    "Bytes of each write into a segment's log file.",
    WRITE_BYTES,
  );
  const all = metrics
    .counter("balsa_wal_written_bytes_total", "Bytes written into segments' log files.")
    .series();
  // Failed calls are not measured: they end the node.
  const timed = async (call: Promise<void>): Promise<number> => {
    const beganMs = clock.nowMs();
    await call;
    return (clock.nowMs() - beganMs) / 1000;
  };
  const written = (chunks: readonly Uint8Array[], seconds: number): void => {
    writing.observe(seconds);
    const bytes = byteLengthOf(chunks);
    batches.observe(bytes);
    all.value += bytes;
  };
  const measured = (file: File): File => ({
    path: file.path,
    size: () => file.size(),
    read: (into, position) => file.read(into, position),
    async write(chunks, position) {
      written(chunks, await timed(file.write(chunks, position)));
    },
    async writeAndSync(chunks, position) {
      const seconds = await timed(file.writeAndSync(chunks, position));
      syncing.observe(seconds);
      written(chunks, seconds);
    },
    sync: async () => syncing.observe(await timed(file.sync())),
    truncate: (length) => file.truncate(length),
    close: () => file.close(),
  });
  return altered(beneath, {
    async open(path, mode, writes) {
      const file = await beneath.open(path, mode, writes);
      return mode === "read" || !path.endsWith(".log") ? file : measured(file);
    },
  });
}
