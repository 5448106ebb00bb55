import { LogError } from "../common/errors.ts";
import { recognizeCopies } from "../common/realms.ts";

const EXPLANATIONS = {
  notAppliedYet: "this node has not applied it yet",
  resultLost: "this node has its effect from a snapshot, without the result",
} as const;

/** The record is written, and takes effect. Only the result of `apply` is missing. */
export class NotAppliedError extends LogError {
  readonly reason: "notAppliedYet" | "resultLost";
  /** The offset of the record. */
  readonly offset: number;

  constructor(reason: NotAppliedError["reason"], offset: number, cause?: LogError) {
    const what = `the record is written at offset ${offset}, but ${EXPLANATIONS[reason]}`;
    super(cause?.code ?? "UNAVAILABLE", cause === undefined ? what : `${what}: ${cause.message}`, {
      outcome: "unknown",
      hint: "do not append it again",
      cause,
    });
    this.reason = reason;
    this.offset = offset;
  }
}
recognizeCopies(NotAppliedError, "NotAppliedError");
