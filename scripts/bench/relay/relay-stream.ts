import * as grpc from "@grpc/grpc-js";

/** Both ends use these options. Channelz costs time, and Balsa also turns it off. */
export const GRPC_OPTIONS = { "grpc.enable_channelz": 0 };

const unchanged = (bytes: Buffer): Buffer => bytes;

/** The relay's only method. Its messages are plain bytes, and each gets an empty answer. */
export const PASS: grpc.MethodDefinition<Buffer, Buffer> = {
  path: "/relay.Relay/Pass",
  requestStream: true,
  responseStream: true,
  requestSerialize: unchanged,
  requestDeserialize: unchanged,
  responseSerialize: unchanged,
  responseDeserialize: unchanged,
};

/** A stream to one process of the relay. */
export interface RelayStream {
  /** Calls `stored` when the process has answered. */
  send(bytes: Buffer, stored: () => void): void;
  close(): void;
}

/** Resolves when the connection stands, so that no append waits for it. */
export async function openRelayStream(port: string): Promise<RelayStream> {
  const credentials = grpc.credentials.createInsecure();
  const client = new grpc.Client(`127.0.0.1:${port}`, credentials, GRPC_OPTIONS);
  await new Promise<void>((resolve, reject) =>
    client.waitForReady(Date.now() + 60_000, (error) => (error ? reject(error) : resolve())),
  );
  const stream = client.makeBidiStreamRequest(PASS.path, unchanged, unchanged);
  const waiting: (() => void)[] = [];
  stream.on("data", () => waiting.shift()?.());
  // The processes stop in any order, so a broken stream matters only while an answer is due.
  stream.on("error", (error) => {
    if (waiting.length > 0) throw error;
  });
  return {
    send(bytes, stored) {
      waiting.push(stored);
      stream.write(bytes);
    },
    close() {
      stream.cancel();
      client.close();
    },
  };
}
