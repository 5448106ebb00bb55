// An access file with a mistake grants nothing, but what it withdraws must not stay in force. It
// may not be valid YAML, so this file reads only its words. A wrong guess cannot add a right.
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import {
  grants,
  isRight,
  METRICS_RIGHT,
  MONITOR,
  type Right,
  type RightKind,
  RIGHTS,
} from "../../common/rights.ts";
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
  const entries = entriesOf(text, new Set(valid.tokens.map(({ name }) => lastWordOf(name))));
  if (!entries.some(({ name }) => SECTION_KEYS.includes(name))) return undefined;

  const byName = Map.groupBy(entries, ({ name }) => name);
  const allWords = [...new Set(entries.flatMap(({ words }) => words))];
  const wordsOf = (name: string, isMeant: (words: readonly string[]) => boolean = () => true) => {
    const named = byName.get(lastWordOf(name)) ?? [];
    const found = named.flatMap(({ words }) => (isMeant(words) ? words : []));
    // An alias may stand for any part of the file.
    return found.some((word) => word.startsWith("*")) ? [...found, ...allWords] : found;
  };

  const isClient = (words: readonly string[]) => !words.includes("sha256:");
  const clients = new Map<string, readonly Right[]>();
  for (const [name, rights] of valid.clients) {
    clients.set(name, commonRights(rights, wordsOf(name, isClient)));
  }

  // A version that does not list this client gives it the right `metrics`.
  const monitor = valid.clients.get(MONITOR);
  if (byName.get(MONITOR)?.some(({ words }) => isClient(words)) === true) {
    clients.set(MONITOR, commonRights(monitor ?? [METRICS_RIGHT], wordsOf(MONITOR, isClient)));
  } else if (monitor !== undefined) clients.set(MONITOR, commonRights(monitor, [METRICS_RIGHT]));

  const tokens = valid.tokens.flatMap((token): TokenRule | [] => {
    const hash = token.hash.toString("hex");
    const words = wordsOf(token.name, (one) => one.join().toLowerCase().includes(hash));
    if (words.length === 0) return [];
    const expiresMs = Math.min(token.expiresMs, expiryIn(words));
    return { ...token, rights: commonRights(token.rights, words), expiresMs };
  });

  const serials = wordsOf("revoked").filter((word) => SERIAL_NUMBER.test(word));
  return {
    clients,
    tokens,
    anonymous: commonRights(valid.anonymous, wordsOf("anonymous")),
    revoked: new Set([...valid.revoked, ...serials.map(serialNumber)]),
  };
}

function lastWordOf(name: string): string {
  return name.replace(/.*\s/, "");
}

/** @param tokens the names of the tokens that may still have rights */
function entriesOf(text: string, tokens: ReadonlySet<string>): readonly Entry[] {
  const entries: Entry[] = [];
  let section = "";

  for (const word of wordsIn(text)) {
    const name = word.endsWith(":") ? word.slice(0, -1) : undefined;
    if (name !== undefined && SECTION_KEYS.includes(name)) section = name;

    // An unknown key, such as `owner:`, must not cut a token off from its hash or its rights.
    const last = entries.at(-1);
    const isInToken = section === "tokens" && last && tokens.has(last.name) && !isWhole(last);
    const isKey = (key: string) =>
      TOKEN_KEYS.includes(key) || (isInToken === true && key !== section && !tokens.has(key));

    if (name === undefined || isKey(name)) last?.words.push(word);
    else entries.push({ name, words: [] });
  }
  return entries;
}

function isWhole({ words }: Entry): boolean {
  return words.includes("sha256:") && words.includes("rights:");
}

/** Splits the text into words. Those that end with a colon are the keys of maps. */
function wordsIn(text: string): readonly string[] {
  const plain = text
    .replaceAll(/(^|\s)#.*/g, "$1")
    .replaceAll(/(?<=\S)[ \t]+:/g, ":")
    .replaceAll(/["']:/g, ": ")
    // In a list, `read: orders` is a slip for `read:orders`, and begins no entry.
    .replaceAll(/\[[^[\]\n]*\]|^[ \t]*- .*/gm, (list) => list.replaceAll(/:[ \t]+/g, ":"));
  return plain.match(/[^\s,[\]{}"']+/g) ?? [];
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
