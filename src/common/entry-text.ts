// This file says in a few words what an entry does, for `balsa dump` and the page. It reads entries
// of any version and believes none, because these tools also show corrupt files.
import { type ProducerStamp, QUEUE_ID_BASE } from "./frame.ts";
import { isPlainObject, type JsonFields } from "./json-fields.ts";

const decoder = new TextDecoder();

const OPENINGS = new Map<unknown, string>([
  ["kafkaProducer", "open, Kafka producer"],
  ["kafkaGroup", "open, Kafka group"],
  ["request", "open, request"],
]);

/**
 * Returns a text such as `trim` or `deal, queue 1: 3 finished, 2 given`. Returns undefined if the
 * payload is not a whole control entry. The text has no names, keys or errors of users.
 */
export function controlText(payload: Uint8Array): string | undefined {
  const fields = fieldsOf(payload);
  const { control, end, id, opened } = fields;
  if (typeof control !== "string") return undefined;
  const subject = `${control}, queue ${Number(id)}`;
  if (control === "open") return OPENINGS.get(objectOf(opened)["kind"]) ?? control;
  if (control === "deal") return `${subject}: ${changesOf(fields)}`;
  if (!["changeQueue", "deleteQueue", "renewQueue"].includes(control)) return control;
  return end === undefined ? subject : `${subject}: stopped at offset ${Number(end)}`;
}

/** Returns the errors of failed jobs that a control entry stores. They may quote users' data. */
export function jobErrorsIn(payload: Uint8Array): readonly { job: number; error: string }[] {
  return listOf(fieldsOf(payload)["release"])
    .map(objectOf)
    .filter(({ error }) => error !== undefined)
    .map(({ error, offset }) => ({
      job: Number(offset),
      error: typeof error === "string" ? error : "(encrypted)",
    }));
}

/** Names the job whose results a data entry holds. Returns undefined for other producers. */
export function resultsText({ epoch, id, sequence }: ProducerStamp): string | undefined {
  if (id <= QUEUE_ID_BASE) return undefined;
  return `results, queue ${id - QUEUE_ID_BASE}: job ${sequence}, attempt ${epoch}`;
}

function fieldsOf(payload: Uint8Array): JsonFields {
  try {
    return objectOf(JSON.parse(decoder.decode(payload)));
  } catch {
    return {};
  }
}

/** Counts the jobs that a deal changes, by the kind of change. */
function changesOf({ close, give, next, open, release }: JsonFields): string {
  const given = listOf(give).flatMap((gift) =>
    isPlainObject(gift) ? listOf(gift["offsets"]) : [],
  );
  const changes = { ...(isPlainObject(close) && close), released: release, opened: open, given };
  const counts = Object.entries(changes).flatMap(([change, jobs]) => {
    const { length } = listOf(jobs);
    return length === 0 ? [] : [`${length} ${change}`];
  });
  return [...counts, `next ${Number(next)}`].join(", ");
}

function objectOf(value: unknown): JsonFields {
  return isPlainObject(value) ? value : {};
}

function listOf(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : [];
}
