// An access file with a mistake grants nothing, but what it withdraws must not stay in force. It
// may not be valid YAML, so this file reads only its words. A wrong guess cannot add a right.
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { grants, isRight, type Right, type RightKind, RIGHTS } from "../../common/rights.ts";
import {
  type AccessRules,
  SECTION_KEYS,
  SERIAL_NUMBER,
  serialNumber,
  TOKEN_KEYS,
  type TokenRule,
} from "./access-file.ts";

/** A section, a client or a token, with the words up to the next one. */
interface Entry {
  readonly name: string;
  readonly words: string[];
}

/**
 * Returns the rules that hold while the file has a mistake: the rights that both `valid` and the
 * text give, and the revocations of both. It returns undefined if the text has no section, because
 * it is then some other file.
 */
export function withWithdrawals(valid: AccessRules, text: string): AccessRules | undefined {
  const entries = entriesOf(text);
  if (!entries.some(({ name }) => SECTION_KEYS.includes(name))) return undefined;

  const byName = Map.groupBy(entries, ({ name }) => name);
  const allWords = [...new Set(entries.flatMap(({ words }) => words))];
  const wordsOf = (name: string, isMeant: (words: readonly string[]) => boolean = () => true) => {
    const named = byName.get(name.replace(/.*\s/, "")) ?? [];
    const found = named.flatMap(({ words }) => (isMeant(words) ? words : []));
    // An alias may stand for any part of the file.
    return found.some((word) => word.startsWith("*")) ? [...found, ...allWords] : found;
  };

  const clients = [...valid.clients].map(([name, rights]) => {
    const words = wordsOf(name, (one) => !one.includes("sha256:"));
    return [name, commonRights(rights, words)] as const;
  });

  const tokens = valid.tokens.flatMap((token): TokenRule | [] => {
    const hash = token.hash.toString("hex");
    const words = wordsOf(token.name, (one) => one.join().toLowerCase().includes(hash));
    if (words.length === 0) return [];
    const expiresMs = Math.min(token.expiresMs, expiryIn(words));
    return { ...token, rights: commonRights(token.rights, words), expiresMs };
  });

  const serials = wordsOf("revoked").filter((word) => SERIAL_NUMBER.test(word));
  return {
    clients: new Map(clients),
    tokens,
    anonymous: commonRights(valid.anonymous, wordsOf("anonymous")),
    revoked: new Set([...valid.revoked, ...serials.map(serialNumber)]),
  };
}

function entriesOf(text: string): readonly Entry[] {
  const plain = text.replaceAll(/(^|\s)#.*/g, "$1").replaceAll(/["']:/g, ": ");
  const entries: Entry[] = [];
  for (const word of plain.match(/[^\s,[\]{}"']+/g) ?? []) {
    const name = word.slice(0, -1);
    if (word.endsWith(":") && !TOKEN_KEYS.includes(name)) entries.push({ name, words: [] });
    else entries.at(-1)?.words.push(word);
  }
  return entries;
}

/** If `read:orders` has become `read:*`, or the reverse, `read:orders` is left. */
function commonRights(before: readonly Right[], words: readonly string[]): readonly Right[] {
  const after = words.filter(isRight);
  const common = [...before, ...after].filter((one) => covers(before, one) && covers(after, one));
  return [...new Set(common)];
}

function covers(rights: readonly Right[], right: Right): boolean {
  if (rights.includes(right)) return true;

  // Without a log, `admin` is about the cluster, which no other right covers.
  const [kind, logs = DEFAULT_LOG_NAME] = right.split(":");
  const isOfLogs = right !== "admin" && RIGHTS.some((one) => one === kind);
  return isOfLogs && grants(rights, kind as RightKind, logs);
}

function expiryIn(words: readonly string[]): number {
  const date = words.find((_, at) => words[at - 1] === "expires:") ?? "";
  const timeMs = /^\d{4}-\d\d-\d\d$/.test(date) ? Date.parse(date) : Number.NaN;
  return Number.isNaN(timeMs) ? Number.POSITIVE_INFINITY : timeMs;
}
