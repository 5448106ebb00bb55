/** A group has at most this many files, and this many bytes unless it is a single file. */
const GROUP_FILES = 32;
const GROUP_BYTES = 8 << 20;

/**
 * Runs `work` for each file, and yields the results in order. Small files are worked on in groups,
 * because waking a thread or a node for each call costs more than the call. When a result is
 * yielded or an error is thrown, no work is running.
 */
export async function* mapFiles<F, R>(
  files: readonly F[],
  bytesOf: (file: F) => number,
  work: (file: F, at: number) => Promise<R>,
): AsyncGenerator<readonly [file: F, result: R, at: number], void, void> {
  for (let from = 0; from < files.length;) {
    const group = firstGroup(files.slice(from, from + GROUP_FILES), bytesOf);
    const results = group.map((file, i) => work(file, from + i));
    await Promise.allSettled(results);
    for (const [i, file] of group.entries()) yield [file, (await results[i]) as R, from++];
  }
}

function firstGroup<F>(files: readonly F[], bytesOf: (file: F) => number): readonly F[] {
  let bytes = 0;
  const end = files.findIndex((file) => (bytes += bytesOf(file)) > GROUP_BYTES);
  return end === -1 ? files : files.slice(0, Math.max(1, end));
}
