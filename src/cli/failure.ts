import { isFailure } from "../common/connection-failures.ts";

import {
  type ErrorCode,
  FatalError,
  LogError,
  type Outcome,
  withoutHint,
} from "../common/errors.ts";
import { isError, messageOf } from "../common/realms.ts";

/** The error codes of a command: those of the cluster, and its own. */
export type FailureCode =
  | ErrorCode
  | "COMMAND_FAILED"
  | "IO"
  | "INVARIANT"
  | "NOT_FOUND"
  | "UNCHECKED"
  | "UNHEALTHY"
  | "INTERNAL";

/** An error of a command: its message, a hint what to do next, and the exit code. */
export class Failure extends Error {
  override readonly name = "Failure";
  readonly exitCode: number;
  readonly code: FailureCode;
  readonly hint: string | undefined;

  constructor(exitCode: number, code: FailureCode, message: string, hint?: string) {
    super(message);
    this.exitCode = exitCode;
    this.code = code;
    this.hint = hint;
  }
}

/** An error as it is printed, as text or as JSON. */
export interface FailureReport {
  readonly exitCode: number;
  readonly code: FailureCode;
  readonly message: string;
  readonly hint: string | undefined;
  readonly retryable: boolean;
  readonly outcome: Outcome;
  /** Additional keys for the JSON form of the error. */
  readonly details?: object;
}

/** An error whose report the command has made itself. */
export class ReportedFailure extends Error {
  override readonly name = "ReportedFailure";
  readonly report: FailureReport;

  constructor(report: FailureReport, cause: unknown) {
    super(report.message, { cause });
    this.report = report;
  }
}

const FATAL_CODES = {
  config: "INVALID_ARGUMENT",
  io: "IO",
  corruption: "CORRUPT",
  removed: "CLOSED",
} as const;

/** Builds the report for anything that was thrown. */
export function reportOf(thrown: unknown): FailureReport {
  if (thrown instanceof ReportedFailure) return thrown.report;
  if (thrown instanceof Failure) return { ...pick(thrown), retryable: false, outcome: "failed" };

  if (thrown instanceof LogError) {
    const { code, retryable, outcome } = thrown;
    const exitCode = outcome === "unknown" ? EXIT.outcomeUnknown : EXIT_OF_CODE[code];
    return {
      exitCode,
      code,
      message: withoutHint(thrown),
      hint: hintOf(thrown),
      retryable,
      outcome,
    };
  }

  if (thrown instanceof FatalError) {
    const code = thrown.kind === "invariant" ? "INVARIANT" : FATAL_CODES[thrown.kind];
    const { exitCode, message } = thrown;
    return { exitCode, code, message, hint: undefined, retryable: false, outcome: "failed" };
  }

  if (isError(thrown) && thrown.name === "ConfigError") {
    return plain(EXIT.invalidValue, "INVALID_ARGUMENT", thrown.message);
  }
  if (isSystemError(thrown)) return plain(EXIT.io, "IO", thrown.message);
  const message = messageOf(thrown);
  return plain(EXIT.error, "INTERNAL", message);
}

/** Returns the error for a value of `flag` that cannot be used. */
export function invalidValue(flag: string, message: string, hint?: string): Failure {
  return new Failure(EXIT.invalidValue, "INVALID_ARGUMENT", `${flag}: ${message}`, hint);
}

/** Returns the error for corrupt data at `places`, which must not be empty. */
export function corruptionFound(what: string, places: readonly string[], hint?: string): Failure {
  const more = places.length === 1 ? "" : `, and ${places.length - 1} more`;
  return new Failure(EXIT.corruption, "CORRUPT", `${what}: ${places[0]}${more}`, hint);
}

/** The error of a run that broke no promise, but in which not everything could be checked. */
export function unknownVerdict(unchecked: readonly string[], hint?: string): Failure {
  const message = `the verdict is unknown: ${unchecked.join("; ")}`;
  return new Failure(EXIT.outcomeUnknown, "UNCHECKED", message, hint);
}

function pick(failure: Failure) {
  const { exitCode, code, hint } = failure;
  return { exitCode, code, message: withoutHint(failure), hint };
}

function plain(exitCode: number, code: FailureCode, message: string): FailureReport {
  return { exitCode, code, message, hint: undefined, retryable: false, outcome: "failed" };
}

function hintOf(error: LogError): string | undefined {
  if (error.hint !== undefined) return error.hint;
  if (error.outcome === "unknown") return "it may have been written: read the log before retrying";
  if (error.leader !== undefined) {
    return error.message.includes(error.leader) ? undefined : `the leader is at ${error.leader}`;
  }
  if (error.code === "PERMISSION_DENIED") {
    return "--tls-cert or --token-file says who you are, the nodes' access file what you may do";
  }
  if (error.code === "UNAVAILABLE" && isFailure(error.message, "refused")) {
    return "is the cluster up? `balsa cluster status`, or name it with --endpoints";
  }
  if (error.code === "UNAVAILABLE") return "`balsa status` shows which nodes answer";
  if (error.code === "NO_QUORUM" || error.code === "NOT_LEADER") {
    return "a majority of the nodes must be up and reach each other: `balsa status`";
  }
  return undefined;
}

function isSystemError(thrown: unknown): thrown is NodeJS.ErrnoException {
  return isError(thrown) && "syscall" in thrown && "code" in thrown;
}

/** Exit codes. Scripts depend on the numbers (docs/reference/cli.md). */
export const EXIT = {
  ok: 0,
  error: 1,
  cannotConnect: 2,
  invalidValue: 3,
  serverError: 4,
  unhealthy: 5,
  io: 6,
  noQuorum: 7,
  corruption: 8,
  outcomeUnknown: 9,
  invariant: 10,
  timeout: 124,
  badFlags: 128,
  interrupted: 130,
  terminated: 143,
} as const;

/** Exit codes for errors of the cluster whose outcome is known. */
const EXIT_OF_CODE: Readonly<Record<ErrorCode, number>> = {
  NOT_LEADER: EXIT.noQuorum,
  NO_QUORUM: EXIT.noQuorum,
  TIMEOUT: EXIT.timeout,
  EXPECTATION_FAILED: EXIT.serverError,
  OFFSET_TRIMMED: EXIT.invalidValue,
  OFFSET_BEYOND_END: EXIT.invalidValue,
  PRODUCER_FENCED: EXIT.serverError,
  SEQUENCE_CONFLICT: EXIT.serverError,
  RECORD_TOO_LARGE: EXIT.invalidValue,
  BACKPRESSURE: EXIT.serverError,
  STORAGE_FULL: EXIT.serverError,
  CORRUPT: EXIT.corruption,
  INVALID_ARGUMENT: EXIT.invalidValue,
  PERMISSION_DENIED: EXIT.serverError,
  UNAVAILABLE: EXIT.cannotConnect,
  CLOSED: EXIT.error,
  ABORTED: EXIT.error,
  CLUSTER_MISMATCH: EXIT.cannotConnect,
  LOG_NOT_FOUND: EXIT.invalidValue,
  LOG_EXISTS: EXIT.invalidValue,
};
