/** The length of the header before each piece: the stream, three zeros and the size. */
const HEADER_BYTES = 8;

/** Returns the lines of a container's stdout and stderr, including those of its earlier runs. */
export function logLines(multiplexed: Buffer): readonly string[] {
  const pieces: Buffer[] = [];
  for (let at = 0; at + HEADER_BYTES <= multiplexed.length; ) {
    const end = at + HEADER_BYTES + multiplexed.readUInt32BE(at + 4);
    pieces.push(multiplexed.subarray(at + HEADER_BYTES, end));
    at = end;
  }
  return Buffer.concat(pieces).toString().split("\n");
}
