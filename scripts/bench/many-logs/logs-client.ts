import { connect } from "balsa";

/** A cluster with many logs, numbered from 0. */
export interface LogsClient {
  readonly create: (log: number) => Promise<unknown>;
  /** Returns a function that appends one record, and waits for a new leader if necessary. */
  readonly appender: (log: number) => Promise<() => Promise<unknown>>;
  /** Replaces `appender` where no append may fail, if `appender` hides failures. */
  readonly strictAppender?: (log: number) => () => Promise<unknown>;
  /** The node that leads log 0: n1, n2 or n3. */
  readonly leader: () => Promise<string | null>;
}

/** Opens a client. Rejects while the cluster has no leader. */
export type OpenLogsClient = (
  addresses: readonly string[],
  value: Uint8Array,
) => Promise<LogsClient>;

/** Log 0 is the default log. */
export const openBalsa: OpenLogsClient = async (addresses, value) => {
  const client = await connect({ endpoints: [...addresses] });
  const nameOf = (log: number): string => (log === 0 ? "default" : `log-${log}`);
  return {
    create: async (log) => log > 0 && client.logs.create(nameOf(log), {}, { ifNotExists: true }),
    appender: async (log) => {
      const producer = client.log(nameOf(log)).producer();
      return () => producer.append({ value });
    },
    leader: async () => (await client.admin.status()).leader,
  };
};
