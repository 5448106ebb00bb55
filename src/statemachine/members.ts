import { LogError } from "../common/errors.ts";
import { type Frame, payloadOf } from "../common/frame.ts";
import {
  isMembership,
  type Member,
  type Membership,
  type Promotion,
} from "../common/membership.ts";
import type { Configuration } from "../raft/index.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true });

/**
 * Returns the payload of a `config` entry. It is JSON with a fixed order of keys, so that equal
 * members have equal bytes.
 */
export function encodeMembers(membership: Membership): Uint8Array {
  return encoder.encode(JSON.stringify(membersFields(membership)));
}

export function membersFields(membership: Membership): Membership {
  const { learners, leaving, nodes = [], outgoing, preferred, promotions, voters } = membership;
  return {
    learners,
    leaving,
    nodes: nodes.map(({ nodeId, diskId, peerAddress, clientAddress }) => ({
      clientAddress,
      diskId,
      nodeId,
      peerAddress,
    })),
    outgoing,
    preferred,
    promotions: promotions?.map(({ nodeId, replaces }) => ({ nodeId, replaces })),
    voters,
  };
}

/** @throws LogError CORRUPT if this program cannot read the entry */
function decodeMembers(payload: Uint8Array): Membership {
  let fields: unknown;
  try {
    fields = JSON.parse(decoder.decode(payload));
  } catch (cause) {
    throw new LogError("CORRUPT", "an entry with members is not JSON", { cause });
  }
  return membersOfFields(fields);
}

/**
 * Returns the configuration in a frame, or undefined if the frame is not a `config` entry.
 * @throws LogError CORRUPT if this program cannot read the entry
 */
export function configurationIn(frame: Frame): Configuration | undefined {
  const { index, type } = frame.header;
  return type === "config" ? { index, membership: decodeMembers(payloadOf(frame)) } : undefined;
}

/** @throws LogError CORRUPT if the fields are malformed, name no members, or name a member twice */
export function membersOfFields(fields: unknown): Membership {
  if (typeof fields !== "object" || fields === null) throw unreadable();
  const { learners, leaving, nodes, outgoing, preferred, promotions, voters } = fields as Readonly<
    Record<string, unknown>
  >;

  const lists = [voters, learners ?? [], leaving ?? [], outgoing ?? [], preferred ?? []];
  if (!lists.every(isNames)) throw unreadable();
  if (!isListOf(nodes, isMember) || !isListOf(promotions ?? [], isPromotion)) throw unreadable();

  const membership = {
    learners,
    ...(leaving !== undefined && { leaving }),
    nodes,
    outgoing,
    preferred,
    promotions,
    voters,
  } as Membership;
  if (!isMembership(membership)) throw unreadable();
  return membership;
}

function isListOf<T>(value: unknown, isOne: (one: unknown) => one is T): value is readonly T[] {
  return Array.isArray(value) && value.every(isOne);
}

function isNames(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((name) => typeof name === "string" && name !== "");
}

function isMember(value: unknown): value is Member {
  if (typeof value !== "object" || value === null) return false;
  const { clientAddress, diskId, nodeId, peerAddress } = value as Readonly<Record<string, unknown>>;
  return isNames([clientAddress ?? nodeId, diskId ?? nodeId, nodeId, peerAddress]);
}

function isPromotion(value: unknown): value is Promotion {
  if (typeof value !== "object" || value === null) return false;
  const { nodeId, replaces } = value as Readonly<Record<string, unknown>>;
  return isNames([nodeId, replaces ?? nodeId]);
}

function unreadable(): LogError {
  return new LogError("CORRUPT", "an entry with members cannot be read; a newer version wrote it");
}
