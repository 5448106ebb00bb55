import { z } from "zod";
import { isRight, type Right, RIGHT_FORMS } from "../../common/rights.ts";
import { parseYamlAs } from "./yaml-file.ts";

export interface TokenRule {
  readonly name: string;
  /** The SHA-256 hash of the token. */
  readonly hash: Buffer;
  readonly rights: readonly Right[];
  readonly expiresMs: number;
}

/** The content of `access.file`, which says what each caller may do. */
export interface AccessRules {
  /** The rights of the clients that have a certificate for `balsa:client:NAME`, by name. */
  readonly clients: ReadonlyMap<string, readonly Right[]>;
  readonly tokens: readonly TokenRule[];
  /** The rights of callers that have neither a certificate nor a token. */
  readonly anonymous: readonly Right[];
  /** The serial numbers of the revoked certificates. Some may have the prefix `leaf:`. */
  readonly revoked: ReadonlySet<string>;
}

/**
 * Builds the schema of a list. A key without a value, for example because all its items are
 * commented out, counts as an empty list.
 */
function list<Item extends z.ZodType>(item: Item, example: string) {
  return z.preprocess((given) => given || [], z.array(item, `is not a list such as ${example}`));
}

const rights = list(z.custom<Right>(isRight, RIGHT_FORMS), "[read, append]");

const token = z.strictObject(
  {
    sha256: z.string("is missing").regex(/^[0-9a-fA-F]{64}$/, "is not 64 hex digits"),
    rights: z.custom((given) => given !== undefined, "is missing").pipe(rights),
    expires: z.iso.date("is not a date such as 2027-01-31").optional(),
  },
  "a token has the keys sha256, rights and expires",
);

/** Builds the schema of a map of names. A key without a value counts as an empty map. */
function section<Entry extends z.ZodType>(entry: Entry) {
  return z.preprocess((given) => given || {}, z.record(z.string(), entry, "is not a map of names"));
}

export const SERIAL_NUMBER = /^(leaf:)?[0-9a-fA-F:]+$/;
const NO_SERIAL = "is not a serial number in hex, such as 8C36 or leaf:8C36";

const schema = z.strictObject(
  {
    clients: section(rights),
    tokens: section(token),
    anonymous: rights,
    revoked: list(z.string(NO_SERIAL).regex(SERIAL_NUMBER, NO_SERIAL), "[8C36, 1F0A]"),
  },
  "the keys are clients, tokens, anonymous and revoked",
);

export const SECTION_KEYS: readonly string[] = Object.keys(schema.shape);
export const TOKEN_KEYS: readonly string[] = Object.keys(token.shape);

const FORMAT = {
  schema,
  keys: [...SECTION_KEYS, ...TOKEN_KEYS],
  // A second list of rights may be meant to replace the first, so only revocations add up.
  joinedLists: ["revoked"],
};

/**
 * @throws LogError INVALID_ARGUMENT naming the file, line and mistake. The message never quotes the
 *   text.
 */
export function parseAccess(path: string, text: string): AccessRules {
  const { clients, tokens, anonymous, revoked } = parseYamlAs(FORMAT, path, text);
  return {
    clients: new Map(Object.entries(clients)),
    tokens: Object.entries(tokens).map(([name, token]) => ({
      name,
      hash: Buffer.from(token.sha256, "hex"),
      rights: token.rights,
      expiresMs: token.expires === undefined ? Number.POSITIVE_INFINITY : Date.parse(token.expires),
    })),
    anonymous,
    revoked: new Set(revoked.map(serialNumber)),
  };
}

/**
 * Normalizes a serial number to the form that Node.js uses: whole bytes, without a leading zero
 * byte. Other programs print it differently.
 */
export function serialNumber(text: string): string {
  if (text.startsWith("leaf:")) return `leaf:${serialNumber(text.slice("leaf:".length))}`;
  const digits = text.replaceAll(":", "").replace(/^0+/, "").toUpperCase();
  return digits.length % 2 === 0 ? digits : `0${digits}`;
}
