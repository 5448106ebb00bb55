/**
 * A fresh producer must begin at sequence 0, or a later batch could overtake its first one. A
 * producer that a log has forgotten must be able to go on. Its id tells the two apart, because it
 * says when it was issued:
 *
 *   1 | topics deleted so far, 9 bits | quarter of an hour, 7 bits | 36 random bits
 *
 * Both counters wrap, so a producer of exactly the wrong age is taken for a fresh one.
 */
import { KAFKA_PRODUCER_IDLE_MS } from "../common/limits.ts";
import { randomInteger } from "../common/ports.ts";
import type { LogApi } from "../runtime/node-api.ts";
import type { KafkaContext } from "./context.ts";

/** The ids of earlier releases are random, and lie below this number. */
const FIRST_DATED_ID = 2 ** 52;
const DELETION_COUNTS = 2 ** 9;
const QUARTERS = 2 ** 7;
/** A random number has only 32 certain random bits, so that part is drawn in two halves. */
const HALF = 2 ** 18;

export function newProducerId({ clock, node, random }: KafkaContext): number {
  const deletions = node.catalogue.deletions().count % DELETION_COUNTS;
  const date = deletions * QUARTERS + quarterOf(clock.wallMs());
  const half = (): number => randomInteger(random, 0, HALF - 1);
  return FIRST_DATED_ID + (date * HALF + half()) * HALF + half();
}

/** Whether a producer that the log does not know may have written to this topic before. */
export async function mayBeForgotten(
  context: KafkaContext,
  topic: string,
  log: LogApi,
  producerId: number,
): Promise<boolean> {
  if (seemsForgotten(context, topic, log, producerId)) return true;
  // After a start, this node may lead the new topic before it has applied the deletion again.
  await context.node.catalogue.list("linearizable");
  return seemsForgotten(context, topic, log, producerId);
}

function seemsForgotten(
  { clock, node }: KafkaContext,
  topic: string,
  log: LogApi,
  producerId: number,
): boolean {
  const deletions = node.catalogue.deletions();
  const replacesProducers = log.replica().cursors.isFull("kafkaProducer");
  if (producerId < FIRST_DATED_ID)
    return replacesProducers || Number.isFinite(deletions.since(topic));
  const date = Math.floor((producerId - FIRST_DATED_ID) / HALF ** 2);
  if (replacesProducers && date % QUARTERS !== quarterOf(clock.wallMs())) return true;
  const deletedSinceIssue =
    (deletions.count + DELETION_COUNTS - Math.floor(date / QUARTERS)) % DELETION_COUNTS;
  return deletions.since(topic) < deletedSinceIssue;
}

/** No log replaces a producer within the quarter of an hour in which its id was issued. */
function quarterOf(wallMs: number): number {
  return Math.floor(wallMs / KAFKA_PRODUCER_IDLE_MS) % QUARTERS;
}
