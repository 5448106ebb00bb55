/**
 * A new producer must begin at sequence 0, or a later batch could overtake its first one. But a
 * producer that a log has forgotten must be able to continue at any sequence. To tell the two
 * apart, a producer id encodes when it was issued:
 *
 *   1 | topics deleted so far, 9 bits | quarter of an hour, 7 bits | 36 random bits
 *
 * Both counters wrap, so a producer of exactly the wrong age is taken for a new one.
 */
import { KAFKA_PRODUCER_IDLE_MS } from "../common/limits.ts";
import type { TopicName } from "../common/partition-name.ts";
import { randomInteger } from "../common/platform.ts";
import type { LogApi } from "../node/node-api.ts";
import { confirmedLogs } from "../service/confirmation.ts";
import type { KafkaContext } from "./context.ts";

/**
 * Producer ids from this number on encode their time of issue. Earlier releases issued random ids
 * below it.
 */
const FIRST_DATED_ID = 2 ** 52;
const DELETION_COUNTS = 2 ** 9;
const QUARTERS = 2 ** 7;
/** `random` guarantees only 32 random bits, so an id's 36 random bits are drawn in two halves. */
const HALF = 2 ** 18;

export async function newProducerId(context: KafkaContext): Promise<number> {
  const { clock, node, random, scheduler } = context;
  // A node that lags would date the id too early. But producers must also be able to start while
  // the default log has no leader, so the wait is limited.
  await confirmedLogs([node.defaultLog], scheduler);
  const deletions = node.catalogue.deletions().count % DELETION_COUNTS;
  const date = deletions * QUARTERS + quarterOf(clock.wallMs());
  const half = (): number => randomInteger(random, 0, HALF - 1);
  return FIRST_DATED_ID + (date * HALF + half()) * HALF + half();
}

/**
 * Whether a producer that is unknown to the log may nevertheless have written to this topic. That
 * is possible if the log has dropped the state of idle producers to make room for others, or if the
 * topic was deleted and created again.
 */
export async function mayBeForgotten(
  { clock, node }: KafkaContext,
  topic: TopicName,
  log: LogApi,
  producerId: number,
): Promise<boolean> {
  const isDated = producerId >= FIRST_DATED_ID;
  const date = Math.floor((producerId - FIRST_DATED_ID) / HALF ** 2);
  const isRecent = isDated && date % QUARTERS === quarterOf(clock.wallMs());
  if (!isRecent && log.replica().positions.isFull("kafkaProducer")) return true;

  // A node that lags could miss the deletion of this topic. It could also count fewer deletions
  // than the id does, so that the difference would wrap.
  await node.catalogue.list("linearizable");
  const deletions = node.catalogue.deletions();
  if (!isDated) return Number.isFinite(deletions.since(topic));
  const deletedSinceIssue =
    (deletions.count + DELETION_COUNTS - Math.floor(date / QUARTERS)) % DELETION_COUNTS;
  return deletions.since(topic) < deletedSinceIssue;
}

/**
 * Returns the number of the 15-minute period that contains `wallMs`, as a producer id encodes it. A
 * log forgets a producer only after 15 idle minutes, so it cannot have forgotten a producer whose
 * id was issued in the current period.
 */
function quarterOf(wallMs: number): number {
  return Math.floor(wallMs / KAFKA_PRODUCER_IDLE_MS) % QUARTERS;
}
