import type { NodeService } from "../service/handlers.ts";
import { alterConfigs, incrementalAlterConfigs } from "./alter-configs.ts";
import { Brokers } from "./brokers.ts";
import { KafkaBudgets } from "./budgets.ts";
import { describeConfigs } from "./configs.ts";
import { KafkaConnection, type KafkaSocket, type Serve } from "./connection.ts";
import type { Handler, KafkaContext } from "./context.ts";
import { deleteRecords } from "./delete-records.ts";
import { KafkaError } from "./errors.ts";
import { fetch } from "./fetch.ts";
import { deleteGroups, describeGroups, listGroups } from "./groups/administration.ts";
import { Coordination } from "./groups/coordination.ts";
import { forgettingDeletedTopics } from "./groups/deleted-topics.ts";
import {
  findCoordinator,
  heartbeat,
  joinGroup,
  leaveGroup,
  syncGroup,
} from "./groups/membership.ts";
import { offsetCommit, offsetDelete, offsetFetch } from "./groups/offsets.ts";
import { listOffsets } from "./list-offsets.ts";
import { describeLogDirs } from "./log-dirs.ts";
import { metadata } from "./metadata.ts";
import { initProducerId, produce } from "./produce.ts";
import { type Api, encodeResponse, framed, readRequest, requestHeader } from "./protocol/api.ts";
import { ALTER_CONFIGS, DESCRIBE_CONFIGS, INCREMENTAL_ALTER_CONFIGS } from "./protocol/configs.ts";
import { API_VERSIONS, METADATA, SASL_AUTHENTICATE, SASL_HANDSHAKE } from "./protocol/connect.ts";
import { FETCH, INIT_PRODUCER_ID, LIST_OFFSETS, PRODUCE } from "./protocol/data.ts";
import { Reader } from "./protocol/fields.ts";
import {
  DELETE_GROUPS,
  DESCRIBE_GROUPS,
  FIND_COORDINATOR,
  HEARTBEAT,
  JOIN_GROUP,
  LEAVE_GROUP,
  LIST_GROUPS,
  OFFSET_COMMIT,
  OFFSET_DELETE,
  OFFSET_FETCH,
  SYNC_GROUP,
} from "./protocol/groups.ts";
import { DELETE_RECORDS, DESCRIBE_LOG_DIRS } from "./protocol/space.ts";
import { CREATE_PARTITIONS, CREATE_TOPICS, DELETE_TOPICS } from "./protocol/topics.ts";
import { refusalIn } from "./refusals.ts";
import { serveRelayed } from "./relayed-connection.ts";
import { logIn, saslAuthenticate, saslHandshake } from "./sasl.ts";
import { closeIfCutOff } from "./topic-lookup.ts";
import { createPartitions, createTopics, deleteTopics } from "./topics.ts";

/** The memory that is counted for each element, whose handler makes objects and promises. */
const ELEMENT_BYTES = 512;

interface Route {
  readonly api: Api;
  readonly handler: Handler<Api>;
}

function route<A extends Api>(api: A, handler: Handler<A>): Route {
  return { api, handler };
}

/** A client that sends this version of ApiVersions, or a later one, asks every broker. */
const ASKS_EACH_BROKER = 3;

const apiVersions: Handler<typeof API_VERSIONS> = async (context, _request, call) => {
  call.session.seeksLeaders = call.version >= ASKS_EACH_BROKER;
  if (!call.session.seeksLeaders && (await closeIfCutOff(context, call))) {
    // This node cannot reach a majority, so the client should ask another. A TCP reset is needed,
    // because kafkajs tries its next broker only if this request fails with a network error.
    call.session.reset();
    return undefined;
  }
  return { error: "NONE", apis: ANNOUNCED };
};

/** The calls that the port serves. */
export const ROUTES: readonly Route[] = [
  route(API_VERSIONS, apiVersions),
  route(METADATA, metadata),
  route(SASL_HANDSHAKE, saslHandshake),
  route(SASL_AUTHENTICATE, saslAuthenticate),
  route(INIT_PRODUCER_ID, initProducerId),
  route(PRODUCE, produce),
  route(FETCH, fetch),
  route(LIST_OFFSETS, listOffsets),
  route(FIND_COORDINATOR, findCoordinator),
  route(JOIN_GROUP, joinGroup),
  route(SYNC_GROUP, syncGroup),
  route(HEARTBEAT, heartbeat),
  route(LEAVE_GROUP, leaveGroup),
  route(OFFSET_COMMIT, offsetCommit),
  route(OFFSET_FETCH, offsetFetch),
  route(OFFSET_DELETE, offsetDelete),
  route(LIST_GROUPS, listGroups),
  route(DESCRIBE_GROUPS, describeGroups),
  route(DELETE_GROUPS, deleteGroups),
  route(CREATE_TOPICS, forgettingDeletedTopics(createTopics)),
  route(CREATE_PARTITIONS, createPartitions),
  route(DELETE_TOPICS, forgettingDeletedTopics(deleteTopics)),
  route(DESCRIBE_CONFIGS, describeConfigs),
  route(ALTER_CONFIGS, alterConfigs),
  route(INCREMENTAL_ALTER_CONFIGS, incrementalAlterConfigs),
  route(DELETE_RECORDS, deleteRecords),
  route(DESCRIBE_LOG_DIRS, describeLogDirs),
];

const ROUTE_OF = new Map(ROUTES.map((one) => [one.api.key, one]));

const ANNOUNCED = ROUTES.map(({ api: { key, versions } }) => ({
  key,
  min: versions[0],
  max: versions[1],
}));

export interface KafkaServiceOptions
  extends Pick<KafkaContext, "random" | "decompress" | "topics"> {
  readonly service: Pick<NodeService, "context" | "logs" | "pending">;
}

/** Serves Kafka clients on one node, independently of the transport. */
export class KafkaService {
  readonly #context: KafkaContext;

  constructor(options: KafkaServiceOptions) {
    const { context } = options.service;
    const { node, clock, scheduler } = context;
    const deps = { ...options, node, clock, scheduler };
    this.#context = {
      ...deps,
      brokers: new Brokers(context),
      budgets: new KafkaBudgets(node.limits, clock, scheduler),
      coordination: new Coordination(deps),
    };
    context.kafka.serveRelayed = (call) =>
      serveRelayed(context, call, (socket) => this.#connect(socket, this.#serveProduce));
  }

  /** Stops the coordinator of groups and its timers. */
  close(): void {
    this.#context.coordination.close();
  }

  connect(socket: KafkaSocket): KafkaConnection {
    return this.#connect(socket, this.#serve);
  }

  #connect(socket: KafkaSocket, serve: Serve): KafkaConnection {
    const { budgets, service } = this.#context;
    return new KafkaConnection(socket, serve, service.pending, budgets);
  }

  /** A member may name any caller, so it must not reach the other calls by the relay. */
  readonly #serveProduce: Serve = (message, session, control) =>
    message.length >= 2 && message.readInt16BE(0) === PRODUCE.key
      ? this.#serve(message, session, control)
      : Promise.reject(new KafkaError("INVALID_REQUEST", "only Produce is relayed"));

  readonly #serve: Serve = (message, session, control) => {
    const answered = this.#answer(message, session, control);
    answered.catch((thrown: unknown) => {
      if (thrown instanceof KafkaError) session.refused(`a request: ${thrown.message}`);
      else this.#context.node.defaultLog.unexpected(thrown);
    });
    return answered;
  };

  readonly #answer: Serve = async (message, session, control) => {
    if (session.sasl === "bareToken") {
      return logIn(session, message) === undefined ? framed(() => undefined) : undefined;
    }

    const reader = new Reader(message);
    const { key, version, correlationId, clientId } = requestHeader.read(reader, 0);
    session.clientId = clientId ?? "";

    const { api, handler } = ROUTE_OF.get(key) ?? reader.fail(`the call ${key} is not served`);
    const [min, max] = api.versions;
    if (version < min || version > max) {
      if (key !== API_VERSIONS.key) reader.fail(`version ${version} of ${api.name} is not served`);
      // Every client can read this answer, and then asks again with a version from the list.
      const refusal = {
        error: "UNSUPPORTED_VERSION",
        apis: ANNOUNCED,
      } as const;
      return encodeResponse(API_VERSIONS, 0, correlationId, refusal);
    }

    const request = readRequest(api, version, reader);
    control.hold(reader.elements * ELEMENT_BYTES);

    // The rights are looked up for each request, because the access file may have changed.
    const caller = session.identify(session.token);
    const call = { ...caller, ...control, version, clientId: session.clientId, session };
    const response = await handler(this.#context, request, call);

    const refusal = refusalIn(response);
    if (refusal !== undefined) session.refused(`${api.name}: ${refusal}`);
    return response === undefined
      ? undefined
      : encodeResponse(api, version, correlationId, response);
  };
}
