/**
 * The flags with which every node is started, also by the Procfile and the Dockerfile. V8 reads
 * them at its start only: a running process cannot set them.
 *
 * V8 starts a full collection for every 64 MB of message buffers, although the heap is small. To
 * mark such a heap at once costs less than in small steps and with helper threads. It would also
 * let the heap grow to four times what is in use. One thread compiles, not four, because each keeps
 * memory of its own. Without the last flag, V8 puts the objects of an append among the old ones as
 * soon as a few have lived through a collection, and only a full one frees them.
 *
 * Node does not start with a flag that it does not know. Node 20, 22 and 24 know these.
 */
export const V8_FLAGS: readonly string[] = [
  "--max-semi-space-size=2",
  "--single-threaded-gc",
  "--no-incremental-marking",
  "--heap-growing-percent=100",
  "--v8-pool-size=1",
  "--no-allocation-site-pretenuring",
];
