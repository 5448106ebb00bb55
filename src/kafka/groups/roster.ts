// A roster is the membership of a consumer group, in the form that the default log stores
// (docs/internals/formats.md).
import { KafkaError } from "../errors.ts";
import {
  array,
  boolean,
  bytes,
  int32,
  nullableString,
  Reader,
  string,
  struct,
  Writer,
} from "../protocol/fields.ts";
import type { GroupView, MemberView, StoredGroup } from "./events.ts";
import { NO_BYTES } from "./group.ts";

const ROSTER = struct({
  name: string,
  generation: int32,
  isStable: boolean,
  protocol: string,
  members: array(
    struct({
      id: string,
      instanceId: nullableString,
      clientId: string,
      clientHost: string,
      sessionMs: int32,
      rebalanceMs: int32,
      protocolType: string,
      protocols: array(struct({ name: string, metadata: bytes })),
      topics: array(struct({ name: string, log: nullableString })),
      partitions: int32,
      assignment: bytes,
    }),
  ),
});

/**
 * Encodes a group's membership. It omits any metadata and assignments that the members will send
 * again in the next rebalance.
 */
export function encodeRoster(group: string, view: GroupView): string {
  const { generation, protocol } = view;
  const isStable = view.phase === "Stable";
  const known = [...view.members.values()].filter(({ isNew }) => !isNew);
  const members = known.map(({ assignment, id, profile }) => ({
    ...profile,
    id,
    protocols: profile.protocols.map(({ metadata, name }) => ({
      name,
      metadata: isStable && name === protocol ? metadata : NO_BYTES,
    })),
    topics: [...profile.topics].map(([name, log = null]) => ({ name, log })),
    assignment: isStable ? assignment : NO_BYTES,
  }));

  const writer = new Writer();
  ROSTER.write(writer, { name: group, generation, isStable, protocol, members }, 0);
  return writer.bytes.toString("base64", 0, writer.at);
}

/**
 * Decodes a group's membership. Returns undefined if the text is invalid, in which case the group's
 * members must join again.
 */
export function decodeRoster(text: string, revision: string): StoredGroup | undefined {
  try {
    const roster = ROSTER.read(new Reader(Buffer.from(text, "base64"), text.length), 0);
    const members = roster.members.map(({ assignment, id, ...profile }): MemberView => {
      const topics = new Map(profile.topics.map(({ log, name }) => [name, log ?? undefined]));
      return { id, assignment, isNew: false, profile: { ...profile, topics } };
    });
    return { ...roster, members, revision };
  } catch (thrown) {
    if (thrown instanceof KafkaError) return undefined;
    throw thrown;
  }
}
