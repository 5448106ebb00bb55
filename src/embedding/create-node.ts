// oxlint-disable-next-line import/no-unassigned-import -- It must run before any class is defined.
import "../common/missing-globals.ts";
import { invalid, LogError } from "../common/errors.ts";
import { classOf, isObjectLiteral } from "../common/realms.ts";
import { systemClock, systemRandom, systemScheduler } from "../common/system-platform.ts";
import { checkIsGiven } from "../client/producer/append-arguments.ts";
import { kindOf } from "../client/shown-values.ts";
import type { ClientOptions } from "../client/client.ts";
import { usageChecks } from "../client/client-warnings.ts";
import type { Names } from "../client/usage-checks.ts";
import { loadConfig } from "../server/node-config.ts";
import { LOG_FORMATS, type LogFormat, openNodeLogger, quietLogger } from "../server/node-logger.ts";
import { runNode } from "../server/node-process.ts";
import { openFileLimit } from "../server/process-metrics.ts";
import { CONFIG_KEYS } from "../node/config/keys.ts";
import { type EmbeddedState, settingsRefusal } from "../features/state-machine/embedded-state.ts";
import { DIVERGENCE_FILE, NO_STATE_FILE, STATE_MARK_FILE } from "../storage/disk/layout.ts";
import { MarkFile } from "../storage/disk/mark-file.ts";
import { portLimits } from "../wire/ports/port-limits.ts";
import { certificateName } from "../wire/tls/certificates.ts";
import { accessOf } from "../wire/tls/identity.ts";
import { checkMachine } from "./machine-check.ts";
import type { Saved, StateMachine, StateNode } from "./state-machine.ts";
import { versionOf } from "./state-versions.ts";

export { type AppendInput, type Codec, codecs, type LogRecord } from "../client/record.ts";
export { LogError } from "../common/errors.ts";
export { open, type OpenOptions } from "./open.ts";
export { NotAppliedError } from "./not-applied-error.ts";
export type {
  Leadership,
  Saved,
  SavedState,
  StateAppendOptions,
  StateCallOptions,
  StateMachine,
  StateNode,
} from "./state-machine.ts";

export interface NodeOptions<Result, Snapshot extends Saved = Uint8Array> {
  readonly stateMachine: StateMachine<Result, Snapshot>;
  /** The YAML file of the node, as for `balsa start --config`. */
  readonly config?: string | undefined;
  /**
   * Settings that override the file. Their names are the flags of `balsa start` without the leading
   * dashes: `{ "data-dir": "data/n1" }`.
   */
  readonly settings?: Readonly<Record<string, string>> | undefined;
  /**
   * The identity with which the node appends, which is required if the cluster uses TLS. Give the
   * certificate or token of a client that has the rights `read` and `append`. Without an access
   * file, this certificate has all rights, if it has the same name on all nodes.
   */
  readonly client?: Pick<ClientOptions, "tls" | "token"> | undefined;
  /** The format in which the node logs to stdout. If omitted, it logs only warnings, to stderr. */
  readonly log?: LogFormat | undefined;
  /**
   * The leader saves the state in the log after this many bytes of records. A higher value means
   * more to read at a start, and a lower one means more to write. Default 64 MiB.
   */
  readonly snapshotEveryBytes?: number | undefined;
  /**
   * Called when the node or its state machine cannot continue. The process should then exit and be
   * restarted. By default, the error is thrown as an uncaught exception, which ends the process.
   */
  readonly onFatal?: ((error: Error) => void) | undefined;
}

const NODE_OPTIONS: Names<NodeOptions<unknown>> = {
  stateMachine: "opaque",
  config: true,
  settings: "opaque",
  // These options are passed to `connect`, which checks them.
  client: "opaque",
  log: true,
  snapshotEveryBytes: true,
  onFatal: true,
};

/** A node that runs in this process. */
export interface EmbeddedNode<Result> extends StateNode<Result>, AsyncDisposable {
  /** The address at which clients of the log reach this node. */
  readonly endpoint: string;
  /** Transfers the leadership, ends all calls, and closes ports and files. */
  close(): Promise<void>;
}

const SNAPSHOT_EVERY_BYTES = 64 << 20;
/**
 * A piece is half the size of the largest record, so that other appends do not wait long for it.
 */
const PIECE_BYTES = 512 << 10;

/**
 * Runs a node of a cluster in this process, with a state machine. Resolves when the node is
 * listening. The other nodes need not be running yet.
 * @throws LogError, or an error that names an invalid setting
 */
export async function createNode<Result>(
  options: NodeOptions<Result, Saved>,
): Promise<EmbeddedNode<Result>> {
  checkArgument(options);
  const { config: file, settings = {}, stateMachine } = options;
  const onFatal = typeof options.onFatal === "function" ? options.onFatal : throwUncaught;
  checkSettingNames(settings);

  const resolved = await loadConfig(file === undefined ? settings : { config: file, ...settings });
  const { nodeId } = resolved.config.node;
  const { tls } = resolved.config;

  const refusal = settingsRefusal(resolved.config.node.settings);
  if (refusal !== undefined) throw refusal;
  if (tls !== undefined && options.client === undefined) {
    throw new LogError("INVALID_ARGUMENT", "the cluster uses TLS, and nodes may not append", {
      hint: "the option client names the files of a client: `balsa certs create --client NAME`",
    });
  }
  checkMachine(stateMachine);

  // A program that only calls `open` does not pay for these modules, or for gRPC.
  const { connectThrough } = await import("../client/client.ts");
  const { InProcessConnections } = await import("../server/in-process-channel.ts");
  const { ReplicatedState } = await import("./replicated-state.ts");

  const embedded: EmbeddedState = { savedTo: 0, isLost: false, version: versionOf(stateMachine) };
  const running = await runNode(resolved, {
    limits: portLimits(openFileLimit()),
    logger: options.log === undefined ? quietLogger(nodeId) : openNodeLogger(nodeId, options.log),
    halt: onFatal,
    embedded,
    ownClient: tls && (await clientNameIn(options.client?.tls)),
  });
  const { node, config, fileSystem } = running;
  const endpoint = config.node.clientAddresses.get(nodeId) ?? config.listenClient;
  const mark = (name: string) => new MarkFile(fileSystem, config.node.dataDirectory, name);

  try {
    await mark(NO_STATE_FILE).set(false);
    await mark(STATE_MARK_FILE).setIfRoom();

    const client = await connectThrough(
      (access) => new InProcessConnections(access, running.service),
      {
        endpoints: endpoint,
        tls: tls && { ca: tls.ca },
        ...options.client,
      },
    );

    const state = new ReplicatedState<Result>({
      node,
      embedded,
      machine: stateMachine,
      producer: client.producer(),
      triggerSnapshot: (call) => client.admin.triggerSnapshot(call),
      clock: systemClock,
      scheduler: systemScheduler,
      random: systemRandom,
      snapshotEveryBytes: options.snapshotEveryBytes ?? SNAPSHOT_EVERY_BYTES,
      pieceBytes: PIECE_BYTES,
      fail: onFatal,
      divergenceFile: mark(DIVERGENCE_FILE),
    });

    const close = async () => {
      await state.close();
      await client.close();
      await running.close();
    };

    return {
      nodeId,
      endpoint,
      append: (input, call) => state.append(input, call),
      readable: (call) => state.readable(call),
      snapshot: (call) => state.snapshot(call),
      leadership: withoutOptions("node.leadership()", () => state.leadership()),
      close: withoutOptions("node.close()", close),
      [Symbol.asyncDispose]: close,
    };
  } catch (thrown) {
    await running.close();
    throw thrown;
  }
}

/** @throws LogError INVALID_ARGUMENT for a value that would not have the effect that is meant */
function checkValues(options: NodeOptions<unknown, Saved>): void {
  const { client, config, log, onFatal, settings, snapshotEveryBytes } = options;
  for (const [name, value] of Object.entries({ client, settings })) {
    if (value && classOf(value) !== "Object") {
      throw invalid(`${name} is ${kindOf(value)}`, "give a plain object");
    }
  }

  if (config !== undefined && (settings?.["config"] ?? config) !== config) {
    throw invalid("config and settings.config differ", "give only one of them");
  }
  if (onFatal !== undefined && typeof onFatal !== "function") {
    throw invalid(`onFatal is ${kindOf(onFatal)}`, "give a function, or leave it out");
  }
  if (Number.isNaN(Number(snapshotEveryBytes ?? 0))) {
    throw invalid(`snapshotEveryBytes is ${kindOf(snapshotEveryBytes)}`, "give a number of bytes");
  }

  if (log !== undefined && log !== null && typeof log !== "string") {
    throw invalid(`log is ${kindOf(log)}`, `give ${LOG_FORMATS.join(", ")}, or leave it out`);
  }
}

/** Refuses options only, because an event passes its own arguments to a listener. */
function withoutOptions<T>(call: string, method: () => Promise<T>): () => Promise<T> {
  return (given?: object) => {
    const [name] = isObjectLiteral(given) ? Object.keys(given) : [];
    if (name === undefined) return method();
    return Promise.reject(invalid(`${call} has no option "${name}"`, "call it without arguments"));
  };
}

function throwUncaught(error: Error): void {
  queueMicrotask(() => {
    throw error;
  });
}

/** @throws LogError INVALID_ARGUMENT if the options are missing, or `config` or `log` is wrong */
function checkArgument(options: NodeOptions<unknown, Saved>): void {
  const hint = 'write createNode({ stateMachine, config: "n1.yaml" })';
  checkIsGiven("the argument of createNode()", options, hint);
  if (options.config !== undefined && typeof options.config !== "string") {
    throw invalid(`config is ${kindOf(options.config)}, not the path of a file`, hint);
  }

  usageChecks.checkOptions("createNode()", options, NODE_OPTIONS);
  checkValues(options);

  if (typeof options.log === "string" && !LOG_FORMATS.includes(options.log)) {
    throw new LogError("INVALID_ARGUMENT", `log is ${JSON.stringify(options.log)}`, {
      hint:
        `it is the format of the node's messages: ${LOG_FORMATS.join(", ")}; ` +
        "a state machine follows the default log",
    });
  }
}

function checkSettingNames(settings: object): void {
  for (const name of Object.keys(settings)) {
    if (name !== "config" && !CONFIG_KEYS.some(({ flag }) => flag === name)) {
      throw new LogError("INVALID_ARGUMENT", `there is no setting ${JSON.stringify(name)}`, {
        hint: "the names are the flags of `balsa start --help`, without dashes",
      });
    }
  }
}

/** Returns the name in a client's certificate. `connect` reports files that cannot be used. */
async function clientNameIn(files: ClientOptions["tls"]): Promise<string | undefined> {
  const access = await accessOf({ tls: files }).catch(() => undefined);
  const found = certificateName(access?.tls?.certificate?.subjectAltName);
  return found?.kind === "client" ? found.name : undefined;
}
