import type { LogId } from "../common/log-id.ts";
import type { Random } from "../common/platform.ts";
import type { TopicDefaults } from "../node/config/config.ts";
import type { ServiceContext } from "../service/context.ts";
import type { NodeService } from "../service/handlers.ts";
import type { Brokers } from "./brokers.ts";
import type { KafkaBudgets } from "./budgets.ts";
import type { Coordination } from "./groups/coordination.ts";
import type { Api, RequestOf, ResponseOf } from "./protocol/api.ts";
import type { Codec } from "./records/batches.ts";

/**
 * Decompresses the records of a batch to at most `maxBytes`.
 * @throws KafkaError
 */
export type Decompress = (codec: Codec, bytes: Uint8Array, maxBytes: number) => Promise<Uint8Array>;

/** What the handlers of one node share. */
export interface KafkaContext extends Pick<ServiceContext, "node" | "clock" | "scheduler"> {
  /** The node's service for its own clients. Both ports share its rules, budgets and metrics. */
  readonly service: Pick<NodeService, "context" | "logs" | "pending">;
  readonly random: Random;
  readonly decompress: Decompress;
  readonly topics: TopicDefaults;
  readonly brokers: Brokers;
  readonly budgets: KafkaBudgets;
  readonly coordination: Coordination;
}

/** Who is at the other end of a connection. */
export interface KafkaCaller {
  readonly identity: string;
  readonly rights: readonly string[];
  /** The reason why the caller has no rights, if the caller can correct it. */
  readonly fault?: string | undefined;
}

/** The calls of the client port whose work a Kafka client can ask for with the right `admin`. */
export type AdminCall =
  "CreateLog" | "AddPartitions" | "DeleteLog" | "ForgetName" | "ChangeSettings" | "Trim";

/** The log that a fetch has read, and the offsets at which its reader may continue. */
export interface LastRead {
  readonly logId: LogId;
  readonly from: number;
  readonly to: number;
  /** How many fetch responses in a row were too full to include this partition's records. */
  readonly timesLeftOut: number;
}

/** What the requests of one connection share. */
export interface KafkaSession {
  /** The caller's `host:port`. */
  readonly remote: string;
  /** Aborts when the connection has closed. */
  readonly signal: AbortSignal;
  /**
   * The client's last read of each partition, by the partition's name. If a log is deleted and
   * created again, the value under its name may still describe the old log.
   */
  readonly lastReads: Map<string, LastRead>;
  /**
   * The partitions for which a batch was refused with a retriable error. A later batch for such a
   * partition must not be appended before the client has retried the refused one.
   */
  readonly refusedPartitions: Set<string>;
  /**
   * Whether the client has asked for this node's versions with ApiVersions 3 or later. Such a
   * client is sent to the leader of each partition. Any other is served in all partitions.
   */
  seeksLeaders: boolean;
  /** Whether another node relays the requests. They are not passed on a second time. */
  isRelay: boolean;
  /** The name that the client has given itself in its last request. */
  clientId: string;
  /** The token that the caller has sent with SASL. */
  token: string | undefined;
  /** Which step of SASL comes next. After a handshake of version 0, that is a bare token. */
  sasl: "handshake" | "authenticate" | "bareToken" | "done";
  /** Returns the rights that the caller has now, with its certificate or with this token. */
  identify(token: string | undefined): KafkaCaller;
  /** Returns the metadata that tells another node who the caller is. */
  credentials(leader: string): Readonly<Record<string, string>>;
  /** Logs an administrative call of the caller. `result` is `OK`, or the code of a LogError. */
  administered(call: AdminCall, result: string, log?: string): void;
  /**
   * Logs that a request was refused. Handlers need not call this for errors that they put in a
   * response, because those are logged anyway.
   */
  refused(what: string): void;
  /** Takes no more requests, and closes the connection when the open ones are answered. */
  end(): void;
  /** Breaks the connection at once, so that the caller sees an error of the network. */
  reset(): void;
}

/** How a request acts on its connection. */
export interface RequestControl {
  /** Lets the next request of the connection begin. By default, it waits for this one's answer. */
  passTurn(this: void): void;
  /** Counts memory that the request keeps until it is answered. This may close connections. */
  hold(this: void, bytes: number): void;
}

/** One request. */
export interface KafkaCall extends KafkaCaller, RequestControl {
  readonly version: number;
  readonly clientId: string;
  readonly session: KafkaSession;
}

/**
 * Answers a request, or returns undefined if the request wants no answer. Errors belong into the
 * answer: a handler that throws closes the connection.
 */
export type Handler<A extends Api> = (
  context: KafkaContext,
  request: RequestOf<A>,
  call: KafkaCall,
) => Promise<ResponseOf<A> | undefined> | ResponseOf<A>;
