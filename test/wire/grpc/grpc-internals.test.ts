import { once } from "node:events";
import { constants, type Http2Session } from "node:http2";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import {
  Client,
  type ClientOptions,
  connectivityState,
  Server,
  ServerCredentials,
  type ServerDuplexStream,
  type ServiceError,
  status,
} from "@grpc/grpc-js";
import { describe, expect, it, onTestFinished } from "vitest";
import {
  closeClient,
  credentialsOf,
  handleOf,
  http2ServerOf,
  interceptStreams,
  isStreamClosed,
  type NewStream,
  readOneAhead,
  sessionOf,
  STATUS_WORDING,
  tapRequest,
} from "../../../src/wire/grpc/grpc-internals.ts";
import { until } from "../../support/until.ts";

type Call = ServerDuplexStream<Buffer, Buffer>;

const same = (bytes: Buffer): Buffer => bytes;
const METHOD = {
  path: "/test/Many",
  requestStream: true,
  responseStream: true,
  requestSerialize: same,
  requestDeserialize: same,
  responseSerialize: same,
  responseDeserialize: same,
};

function echo(call: Call): void {
  call.on("data", (message: Buffer) => call.write(message));
}

async function listen(accept: (socket: Socket) => void): Promise<number> {
  const accepted: Socket[] = [];
  const listener = createServer((socket) => {
    accepted.push(socket);
    accept(socket.on("error", () => undefined));
  });
  onTestFinished(() => {
    for (const socket of accepted) socket.destroy();
    listener.close();
  });
  await once(listener.listen(0, "127.0.0.1"), "listening");
  return (listener.address() as AddressInfo).port;
}

/** A server of the library, and a client whose TCP connections are collected. */
async function pair(
  handle = echo,
  open = async (socket: Socket) => socket,
  options: ClientOptions = {},
) {
  const server = new Server();
  server.addService({ Many: METHOD }, { Many: handle });
  const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
  const port = await listen((socket) => injector.injectConnection(socket));
  const sockets: Socket[] = [];
  const credentials = credentialsOf((socket) => {
    sockets.push(socket);
    return open(socket);
  });
  const client = new Client(`127.0.0.1:${port}`, credentials, {
    "grpc.use_local_subchannel_pool": 1,
    "grpc.enable_http_proxy": 0,
    ...options,
  });
  onTestFinished(() => {
    client.close();
    server.forceShutdown();
  });
  const call = () =>
    client.makeBidiStreamRequest(METHOD.path, same, same).on("error", () => undefined);
  const ask = async (message = Buffer.from("hello")) => {
    const stream = call();
    stream.write(message);
    const [answer] = (await once(stream, "data")) as [Buffer];
    return { stream, answer };
  };
  const failure = () =>
    ask().then(
      () => expect.unreachable(),
      (error: ServiceError) => error,
    );
  return { http2: http2ServerOf(server), client, sockets, call, ask, failure };
}

describe("the private parts of a grpc-js client", () => {
  it("show each connection, and its session", async () => {
    const { client, sockets, ask } = await pair();
    await ask();
    expect(sockets).toHaveLength(1);
    const session = sessionOf(client, sockets[0] as Socket);
    expect(session).toBeDefined();
    expect(await new Promise((resolve) => session?.ping(resolve))).toBeNull();
  });

  it("keep the process alive only while there are calls, as the handle shows", async () => {
    const { sockets, ask } = await pair();
    const { stream } = await ask();
    const handle = handleOf(sockets[0] as Socket);
    expect(handle?.hasRef()).toBe(true);
    expect(handle?.bytesWritten).toBeGreaterThan(0);
    expect(sockets[0]?.bytesRead).toBeGreaterThan(0);
    stream.cancel();
    await until(() => handle?.hasRef() === false);
  });
});

describe("Node's handle of a socket", () => {
  it("is completed where Bun or Deno lacks a part of it", () => {
    const socket = { _handle: {}, bytesWritten: 42, writableLength: 2 } as unknown as Socket;
    expect(handleOf(socket)).toMatchObject({ bytesWritten: 42, writeQueueSize: 2 });
    expect(handleOf(socket)?.hasRef()).toBe(true);
  });

  it("counts the part of a write that the system has not taken", async () => {
    const socket = connect(await listen((accepted) => accepted.pause()), "127.0.0.1");
    await once(socket, "connect");
    const bytes = 64 << 20;
    socket.write(Buffer.alloc(bytes));
    expect(handleOf(socket)?.bytesWritten).toBe(bytes);
    expect(handleOf(socket)?.writeQueueSize).toBeGreaterThan(0);
    expect(handleOf(socket)?.writeQueueSize).toBeLessThan(bytes);
    await once(socket.destroy(), "close");
    expect(handleOf(socket)).toBeUndefined();
  });
});

describe("the private parts of a grpc-js server", () => {
  it("announce a session while its connection is injected", async () => {
    const server = new Server();
    onTestFinished(() => server.forceShutdown());
    const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
    const sessions: Http2Session[] = [];
    http2ServerOf(server).on("session", (session) => sessions.push(session));
    const socket = connect(await listen(() => undefined), "127.0.0.1");
    await once(socket, "connect");
    injector.injectConnection(socket);
    expect(sessions).toHaveLength(1);
  });

  it("serve a stream only when it is handed over", async () => {
    let calls = 0;
    const { http2, ask } = await pair((call) => {
      calls++;
      echo(call);
    });
    const held: NewStream[] = [];
    interceptStreams(http2, (stream) => held.push(stream));
    const asked = ask();
    await until(() => (held[0]?.stream.readableLength ?? 0) > 0);
    expect(calls).toBe(0);
    expect(held[0]?.rawHeaders).toContain(METHOD.path);
    held[0]?.serve();
    expect(String((await asked).answer)).toBe("hello");
  });

  it("show request bytes as they arrive, and decode what the tap returns", async () => {
    const { http2, ask } = await pair();
    let arrived = 0;
    interceptStreams(http2, ({ stream, serve }) => {
      serve();
      tapRequest(stream, {
        arrived: (piece) => void (arrived += piece.length),
        decoding: (piece) => Buffer.from(piece.toString("latin1").replace("h", "j"), "latin1"),
      });
    });
    expect(String((await ask()).answer)).toBe("jello");
    expect(arrived).toBe(5 + "hello".length);
  });

  it("read one message ahead of a paused call", async () => {
    const paused: Call[] = [];
    const { http2, client, sockets, call } = await pair((served) => {
      readOneAhead(served);
      paused.push(served.on("data", () => undefined).pause());
      served.read(0);
    });
    let arrived = 0;
    interceptStreams(http2, ({ stream, serve }) => {
      serve();
      tapRequest(stream, { arrived: (piece) => void (arrived += piece.length), decoding: same });
    });
    const stream = call();
    for (let sent = 0; sent < 8; sent++) stream.write(Buffer.of(sent));
    await until(() => arrived === 8 * 6);
    // A round trip, in which the library would read on.
    await new Promise((resolve) => sessionOf(client, sockets[0] as Socket)?.ping(resolve));
    expect(paused[0]?.readableLength).toBe(1);
  });
});

describe("the wording of grpc-js", () => {
  it("identifies a call that was never sent, and gives the reason", async () => {
    const { failure } = await pair(echo, (socket) => {
      socket.destroy();
      return Promise.reject(new Error("the reason"));
    });
    const { code, details } = await failure();
    expect(code).toBe(status.UNAVAILABLE);
    expect(details).toMatch(STATUS_WORDING.neverSent);
    expect(STATUS_WORDING.lastError.exec(details)?.[1]).toBe("the reason");
  });

  it("does not report a call whose connection broke as never sent", async () => {
    const { failure, sockets } = await pair(() => void sockets[0]?.destroy());
    expect((await failure()).details).not.toMatch(STATUS_WORDING.neverSent);
  });

  it("identifies a message that is too large", async () => {
    const { failure } = await pair(echo, undefined, { "grpc.max_receive_message_length": 1 });
    const { code, details } = await failure();
    expect(code).toBe(status.RESOURCE_EXHAUSTED);
    expect(details).toMatch(STATUS_WORDING.tooLarge);
  });

  it("identifies a call that lost its permission", async () => {
    const { http2, failure } = await pair();
    interceptStreams(http2, ({ stream }) =>
      stream.on("error", () => undefined).close(constants.NGHTTP2_INADEQUATE_SECURITY),
    );
    const { code, details } = await failure();
    expect(code).toBe(status.PERMISSION_DENIED);
    expect(details).toMatch(STATUS_WORDING.rightEnded);
  });
});

describe("isStreamClosed", () => {
  it.each([false, true])(
    "tells whether a broken connection ended the requests (%s)",
    async (breaks) => {
      let wasClosed: boolean | undefined;
      const { ask, sockets } = await pair((call) => {
        const note = () => (wasClosed ??= isStreamClosed(call));
        echo(call.on("end", note).on("cancelled", note));
      });
      const { stream } = await ask();
      if (breaks) sockets[0]?.destroy();
      else stream.end();
      await expect.poll(() => wasClosed, { timeout: 30_000 }).toBe(breaks);
    },
  );
});

describe("closeClient", () => {
  it("keeps a client closed whose first call began in the same turn", async () => {
    const port = await listen((socket) => socket.destroy());
    const client = new Client(
      `dns:127.0.0.1:${port}`,
      credentialsOf(async (socket) => socket),
    );
    client.makeBidiStreamRequest(METHOD.path, same, same).on("error", () => undefined);
    closeClient(client);
    for (let turn = 0; turn < 3; turn++) await new Promise((resolve) => setImmediate(resolve));
    expect(client.getChannel().getConnectivityState(false)).toBe(connectivityState.SHUTDOWN);
  });
});
