import { crc32 } from "node:zlib";

/**
 * Returns the number by which Kafka clients know a member. A hash needs no agreement, and
 * outlasts other members.
 */
export function brokerIdOf(nodeId: string): number {
  return crc32(Buffer.from(nodeId)) >>> 1;
}

/** Returns why these nodes cannot be members together, or undefined if their numbers differ. */
export function brokerCollision(nodeIds: Iterable<string>): string | undefined {
  const names = new Map<number, string>();
  for (const nodeId of nodeIds) {
    const other = names.get(brokerIdOf(nodeId)) ?? nodeId;
    if (other !== nodeId) {
      return `the names ${other} and ${nodeId} give the same broker number on the Kafka port`;
    }
    names.set(brokerIdOf(nodeId), nodeId);
  }
  return undefined;
}
