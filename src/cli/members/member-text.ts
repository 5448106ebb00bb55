import { elapsedText, formatCount, sizeText } from "../../common/text/event-text.ts";
import type { ClusterMember } from "../../client/admin/members.ts";
import { logsText } from "../health/named-logs.ts";

/**
 * Returns the note on a member: the progress and future role of a learner, or the rank of a
 * preferred leader.
 */
export function noteOn(member: ClusterMember): string {
  const { awaitedBy, becomesVoter, catchUp, preference, replaces } = member;
  const instead = replaces === "" ? "" : ` instead of ${replaces}`;
  const next = becomesVoter ? [`will vote${instead}`] : [];
  if (awaitedBy.length > 0) next.push(`waits for ${logsText(awaitedBy)}`);
  if (preference > 0) next.push(`preferred leader ${preference}`);
  if (member.unconfirmed === true) next.push("unconfirmed");
  return [...(catchUp === null ? [] : [catchUpText(catchUp)]), ...next].join("; ");
}

export function catchUpText(catchUp: NonNullable<ClusterMember["catchUp"]>): string {
  const { bytesPerSecond, close, connected, missingBytes, missingEntries, remainingMs } = catchUp;
  if (!connected) return "does not answer";
  if (close) return "up to date";
  const lacks = `lacks ${formatCount(missingEntries)} entries`;
  const left = remainingMs === undefined ? "" : `, ${elapsedText(remainingMs)} left`;
  return `${lacks} (${sizeText(missingBytes)}), gets ${sizeText(bytesPerSecond)}/s${left}`;
}
