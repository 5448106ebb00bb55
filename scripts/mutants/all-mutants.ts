import { CLIENT_BUGS } from "./bugs/clients.ts";
import { CONSENSUS_BUGS } from "./bugs/consensus.ts";
import { CORRUPTION_BUGS } from "./bugs/corruption.ts";
import { ERASURE_BUGS } from "./bugs/erasure.ts";
import { HTTP_BUGS } from "./bugs/http.ts";
import { JOURNAL_BUGS } from "./bugs/journal.ts";
import { KAFKA_BUGS } from "./bugs/kafka.ts";
import { KEY_INDEX_BUGS } from "./bugs/key-index.ts";
import { KNOWN_BUGS } from "./bugs/known.ts";
import { LASTING_BUGS } from "./bugs/lasting.ts";
import { LOG_LIFE_BUGS } from "./bugs/log-life.ts";
import { LOG_BUGS } from "./bugs/logs.ts";
import { MEMBER_BUGS } from "./bugs/members.ts";
import { NAME_BUGS } from "./bugs/names.ts";
import { ONE_LOG_BUGS } from "./bugs/one-log.ts";
import { RESTORED_DISK_BUGS } from "./bugs/restored-disks.ts";
import { QUEUE_BUGS } from "./bugs/queues.ts";
import { BACKUP_BUGS } from "./bugs/backups.ts";
import { REPLAY_BUGS } from "./bugs/replay.ts";
import { RESCUE_BUGS } from "./bugs/rescue.ts";
import { STORAGE_BUGS } from "./bugs/storage.ts";
import { TOPIC_KEY_BUGS } from "./bugs/topic-keys.ts";
import type { Mutant } from "./mutant.ts";

/** Every bug that can be planted. */
export const ALL_MUTANTS: readonly Mutant[] = [
  ...KNOWN_BUGS,
  ...CONSENSUS_BUGS,
  ...STORAGE_BUGS,
  ...CORRUPTION_BUGS,
  ...LOG_LIFE_BUGS,
  ...MEMBER_BUGS,
  ...RESTORED_DISK_BUGS,
  ...ERASURE_BUGS,
  ...BACKUP_BUGS,
  ...REPLAY_BUGS,
  ...RESCUE_BUGS,
  ...NAME_BUGS,
  ...CLIENT_BUGS,
  ...KEY_INDEX_BUGS,
  ...TOPIC_KEY_BUGS,
  ...LOG_BUGS,
  ...JOURNAL_BUGS,
  ...QUEUE_BUGS,
  ...KAFKA_BUGS,
  ...HTTP_BUGS,
  ...LASTING_BUGS,
  ...ONE_LOG_BUGS,
];

/** The bug with this name or id. */
export function findMutant(wanted: string): Mutant | undefined {
  return ALL_MUTANTS.find(({ name, id }) => name === wanted || id === wanted);
}
