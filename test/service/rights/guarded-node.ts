import { DEFAULT_LOG, type LogId } from "../../../src/common/log-id.ts";
import { isSamePartition } from "../../../src/common/partition-name.ts";
import { systemClock } from "../../../src/common/system-platform.ts";
import type { Right } from "../../../src/common/rights.ts";
import type { LogApi } from "../../../src/node/node-api.ts";
import { AccessControl } from "../../../src/service/access.ts";
import { RIGHTS_KEY } from "../../../src/service/logs.ts";
import type { CallName, ServerDuplex } from "../../../src/wire/call-network.ts";
import type { GuardedCall } from "../../../src/wire/grpc/grpc-port.ts";
import { LOG_ID_KEY, namedPath } from "../../../src/wire/log-routing.ts";
import type { Method } from "../../../src/wire/method.ts";
import { adminService, logService } from "../../../src/wire/protos.ts";
import { type ClusterOptions, SmallCluster } from "../../support/small-cluster.ts";

export const METHODS = { ...logService(), ...adminService() };

/** A stream stays open for this long, so that its request can take effect. */
const STREAM_MS = 500;

export function startOneNode(options: ClusterOptions = {}): Promise<SmallCluster> {
  return SmallCluster.started(1, {}, { nodes: 1, ...options });
}

export function logsOf(cluster: SmallCluster): readonly LogApi[] {
  return cluster.nodes.flatMap((node) => node.logs());
}

export function logNamed(cluster: SmallCluster, name: string): LogApi {
  return logsOf(cluster).find((log) => isSamePartition(log.name, name)) as LogApi;
}

export function kafkaCaller(cluster: SmallCluster, rights: readonly Right[]) {
  return cluster.kafka.connect("n1", () => ({ identity: "test", rights }));
}

/** Makes a call through the guard of the client port. Resolves with its answers and its error. */
export async function guardedCall(
  cluster: SmallCluster,
  rights: readonly Right[],
  log: LogId,
  name: CallName,
  fields: object,
): Promise<unknown[]> {
  const { node, service } = cluster.host("n1");
  const method = METHODS[name] as Method<object, object>;
  const twin = log === DEFAULT_LOG.id ? undefined : namedPath(method.path);
  const logId = twin === undefined ? DEFAULT_LOG.id : log;
  const rules = { clients: new Map(), tokens: [], anonymous: rights, revoked: new Set<string>() };
  const access = new AccessControl(rules, { clock: systemClock, log: () => undefined });
  access.node = node;
  const guarded: GuardedCall = {
    path: twin ?? method.path,
    headers: { [LOG_ID_KEY]: logId },
    connection: {} as GuardedCall["connection"],
  };
  const refusal = access.refusal(guarded);
  if (refusal !== undefined) return [refusal];
  access.begins(guarded);

  const request = method.requestDeserialize(method.requestSerialize(fields));
  const answers: unknown[] = [];
  const onClose: (() => void)[] = [];
  let hasEnded = false;
  const call: ServerDuplex<object, object> = {
    logId,
    rights: guarded.headers[RIGHTS_KEY]?.toString().split(" "),
    cancelled: false,
    onClose: (listener) => void onClose.push(listener),
    listen(listener) {
      queueMicrotask(() => listener.message(request));
      onClose.push(() => listener.end());
    },
    write: (answer) => answers.push(answer) > 0,
    end(last) {
      if (last !== undefined) answers.push(last);
      hasEnded = true;
    },
    pause: () => undefined,
    resume: () => undefined,
  };
  const handler = service?.handlers[name] as (...given: object[]) => Promise<object> | undefined;
  const answer = method.requestStream ? handler(call) : handler(request, call);
  if (answer === undefined) await cluster.simulation.runUntil(() => hasEnded, STREAM_MS);
  else answers.push(await cluster.result(answer.catch((thrown: unknown) => thrown)));
  Object.assign(call, { cancelled: true });
  for (const listener of onClose) listener();
  return answers;
}
