import { describe, expect, it } from "vitest";
import {
  fromWireHandshake,
  readIdentity,
  toWireHandshake,
  writeIdentity,
} from "../../src/transport/call-codec.ts";
import { identityOf } from "./peers.ts";

const PLAIN = identityOf("n1");
const FULL = {
  ...PLAIN,
  bootId: "0123abcd",
  supportedVersion: 14,
  keyIds: ["3f9a1c0e7b52d846", "c47d08b19e6a2f35"],
  hasStateMachine: true,
} as const;

describe.each([PLAIN, FULL])("the identity %j", (identity) => {
  it("arrives whole in the metadata of a call", () => {
    expect(readIdentity(writeIdentity(identity))).toEqual(identity);
  });

  it("arrives whole in a handshake", () => {
    const wire = toWireHandshake({ identity, voters: [], formed: false });
    expect(fromWireHandshake(wire).identity).toEqual(identity);
  });
});
