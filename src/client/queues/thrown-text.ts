// This file turns whatever a job handler throws into one line of text. The text is stored in the
// log, so it uses only the standard fields of errors: other fields may hold secrets.
import { joinedWithin, oneLine } from "../../common/job-error.ts";
import { kindOf } from "../shown-values.ts";

type Fields = Readonly<Record<string, unknown>>;

/** The most errors to visit in a chain of causes. It is limited because causes can form a cycle. */
const MAX_VISITED = 32;
/** The text shows at most this many causes, and at most this many items of a list of errors. */
const MAX_SHOWN = 3;
const ERROR_FIELDS = ["code", "status", "statusCode", "statusText", "error", "reason"];

/** Describes a thrown value and its causes, in one line that is never empty. */
export function thrownText(thrown: unknown): string {
  let text = "";
  try {
    const [outermost = "", ...causes] = messagesOf(thrown, new Set());
    text = joinedWithin([outermost, ...causes.slice(-MAX_SHOWN)], ": ");
  } catch {
    // Reading the thrown value has itself thrown, for example in a getter, so the fallback text
    // below is used.
  }
  return text === "" ? `the handler threw ${kindOf(thrown)}` : text;
}

/** Returns the message of an error, and then those of its causes. */
function messagesOf(thrown: unknown, visited: Set<unknown>): readonly string[] {
  if (typeof thrown === "function") return [`${thrown.name} was thrown without "new"`];
  if (typeof thrown !== "object" || thrown === null) return [oneLine(String(thrown))];
  if (visited.has(thrown) || visited.size >= MAX_VISITED) return [];
  visited.add(thrown);

  const { cause, error, errors, issues } = thrown as Fields;
  // An error from a validator such as zod has a list of issues. Use that list and not the error's
  // message, which only repeats the list as lengthy JSON.
  if (isList(issues) && issues.every(messageOf)) return [listed(issues, issueText)];

  const inner = cause ?? (typeof error === "object" ? error : undefined);
  const causes = inner === undefined || inner === null ? [] : messagesOf(inner, visited);
  const members = isList(thrown) ? thrown : errors;
  const list = isList(members) ? listed(members, (one) => messagesOf(one, visited).join(": ")) : "";

  const own = withoutEnding(messageOf(thrown), causes.length > 0 ? messageOf(inner) : "");
  const first = messageOf(thrown) === "" && list === "" ? textWithoutMessage(thrown) : own;
  const further = [list, ...causes].filter((message) => !first.includes(message));
  return first === "" ? further : [first, ...further];
}

function isList(value: unknown): value is readonly unknown[] {
  return Array.isArray(value) && value.length > 0;
}

function listed(members: readonly unknown[], describe: (member: unknown) => string): string {
  const texts = new Set(members.slice(0, MAX_SHOWN).map(describe).filter(Boolean));
  if (members.length > MAX_SHOWN) texts.add(`and ${members.length - MAX_SHOWN} more`);
  return [...texts].join("; ");
}

function messageOf(thrown: unknown): string {
  const { message } = Object(thrown) as Fields;
  return typeof message === "string" ? oneLine(message) : "";
}

/** Removes the message of the cause from the end of `message`, where many errors repeat it. */
function withoutEnding(message: string, ofCause: string): string {
  const ending = `: ${ofCause}`;
  return message.endsWith(ending) ? message.slice(0, -ending.length) : message;
}

function issueText(issue: unknown): string {
  const { path } = issue as Fields;
  if (!isList(path)) return messageOf(issue);
  const keys = path.map((step) => String(Object(step).key ?? step));
  return `${keys.join(".")}: ${messageOf(issue)}`;
}

/** Describes an object such as `{ status: 500 }` or `new TypeError()`. */
function textWithoutMessage(thrown: unknown): string {
  const all = thrown as Fields;
  const fields = ERROR_FIELDS.filter((name) => ["string", "number"].includes(typeof all[name]))
    .map((name) => `${name}: ${String(all[name])}`)
    .join(", ");
  // An object without a prototype cannot be converted to a string.
  const text = "toString" in all ? String(thrown) : "";
  return oneLine(`${text.startsWith("[object ") ? "" : text}\n${fields}`);
}
