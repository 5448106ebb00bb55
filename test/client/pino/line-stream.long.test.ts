import { finished } from "node:stream/promises";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { LogError } from "../../../src/common/errors.ts";
import { MAX_RECORD_BYTES } from "../../../src/common/limits.ts";
import { codecs, connect } from "../../../src/index.ts";
import { LineStream } from "../../../src/client/pino/line-stream.ts";
import { settingsOf, type TransportOptions } from "../../../src/client/pino/options.ts";
import { type FakeCluster, startFakeCluster } from "../../support/fake-cluster.ts";
import { turns, until } from "../../support/until.ts";

let cluster: FakeCluster;
let stream: LineStream;
let said: string[];
let nowMs: number;
let onFlushCall: (() => void) | undefined;
const timers = new Map<() => void, number>();

beforeEach(async () => {
  cluster = await startFakeCluster(2);
  said = [];
  nowMs = 0;
  timers.clear();
});

afterEach(async () => {
  stream?.destroy();
  await cluster[Symbol.asyncDispose]();
});

/** Opens the stream. Its time limits pass only when the test calls {@link pass}. */
function open(options: Partial<TransportOptions> = {}): void {
  const after = (delayMs: number, run: () => void) => {
    timers.set(run, nowMs + delayMs);
    return () => void timers.delete(run);
  };
  stream = new LineStream(settingsOf({ endpoints: cluster.addresses, ...options }), {
    clock: { nowMs: () => nowMs, wallMs: () => nowMs },
    scheduler: { after },
    say: (text) => said.push(text),
    allSaid: async () => undefined,
    onFlushCall: (listener) => {
      onFlushCall = listener;
      return () => (onFlushCall = undefined);
    },
  });
}

async function pass(ms: number): Promise<void> {
  await turns(2);
  nowMs += ms;
  for (const [run, dueMs] of [...timers]) if (dueMs <= nowMs && timers.delete(run)) run();
}

const write = (text: string | Buffer) => new Promise((resolve) => stream.write(text, resolve));
const flush = () => new Promise<void>((resolve) => stream.flush(resolve));

/** Returns lines that each count as 1024 bytes of the buffer. */
function numbered(from: number, to: number): string[] {
  return Array.from({ length: to - from }, (_, at) => String(from + at).padEnd(896));
}

const joinLines = (lines: readonly string[]): string => `${lines.join("\n")}\n`;

async function records(): Promise<{ key: unknown; value: string | null }[]> {
  await using client = await connect({ endpoints: cluster.addressOf("n1") });
  const found = [];
  for await (const { key, value } of client.tail({ to: "end", codec: codecs.text })) {
    found.push({ key, value });
  }
  return found;
}

const values = async () => (await records()).map(({ value }) => value);

describe("The stream of the pino transport", () => {
  it("stores no line end if pino ends its lines with CRLF", async () => {
    open();

    await write('{"n":1}\r\n{"n":2}\r');
    await write("\n");
    await flush();

    expect(await values()).toEqual(['{"n":1}', '{"n":2}']);
  });

  it("stores each line byte for byte, however the chunks are cut", async () => {
    open();
    for (const byte of Buffer.from('{"took":1.50}\nnot JSON: é\nlast')) {
      stream.write(Buffer.of(byte));
    }
    await finished(stream.end());
    expect(await values()).toEqual(['{"took":1.50}', "not JSON: é", "last"]);
    expect(said).toEqual([]);
  });

  it("takes keys from keyField, and reports only the first line that has none", async () => {
    open({ keyField: "req.id" });
    await finished(stream.end('{"req":{"id":7}}\n{"msg":"idle"}\nnot JSON\n'));
    expect((await records()).map(({ key }) => key)).toEqual(["7", null, null]);
    expect(said).toEqual([expect.stringContaining('its field "req.id" is missing')]);
  });

  it("drops lines that are too large, and stores their number in their place", async () => {
    open();
    // The encoding adds four bytes to a value of this size.
    const [fits, ...others] = [-4, -3, 1].map((more) => "x".repeat(MAX_RECORD_BYTES + more));
    await finished(stream.end(joinLines(["a", ...others, fits ?? "", "b"])));
    const [a, gap, ...rest] = await values();
    expect([a, ...rest].map((value) => value?.length)).toEqual([1, MAX_RECORD_BYTES - 4, 1]);
    expect(JSON.parse(gap ?? "")).toMatchObject({ level: 40, name: "balsa/pino", dropped: 2 });
    expect(said).toEqual([expect.stringContaining("dropped 2 lines larger than a record")]);
  });

  it("loses nothing of a burst that is larger than its buffer", async () => {
    open({ maxBufferedBytes: 4096 });
    await finished(stream.end(joinLines(numbered(0, 30))));
    expect(await values()).toEqual(numbered(0, 30));
    expect(said).toEqual([]);
  });

  it("loses nothing of a burst on a slow link, and reports the wait once", async () => {
    const node = cluster.node("n1");
    node.autoCommit = false;
    open({ maxBufferedBytes: 4096 });
    const written = write(joinLines(numbered(0, 20)));
    for (let sent = 4; sent <= 20; sent += 4) {
      await until(() => node.nextOffset === sent);
      await pass(4000);
      // pino throws at the exit if a write takes long.
      await written;
      node.commitAll();
    }
    await finished(stream.end());
    expect(await values()).toEqual(numbered(0, 20));
    expect(said).toEqual([expect.stringContaining("has waited"), "appends again after 4 s"]);
  });

  it("drops a burst after 30 seconds, although each append empties the buffer", async () => {
    const node = cluster.node("n1");
    node.autoCommit = false;
    open({ maxBufferedBytes: 4096 });
    void write(joinLines(numbered(0, 100)));
    for (let sent = 4; sent <= 32; sent += 4) {
      await until(() => node.nextOffset === sent);
      await pass(4000);
      node.autoCommit = sent === 32;
      node.commitAll();
    }
    await finished(stream.end());
    expect(await values()).toEqual([...numbered(0, 32), expect.stringContaining('"dropped":68')]);
  });

  it("counts the rest of a burst that is left at the exit", async () => {
    cluster.node("n1").autoCommit = false;
    open({ maxBufferedBytes: 4096, flushTimeoutMs: 1000 });
    void write(joinLines(numbered(0, 20)));
    await until(() => cluster.node("n1").nextOffset === 4);
    await Promise.all([finished(stream.end()), pass(1000)]);
    expect(said.at(-1)).toMatch(/dropped 16 lines that the cluster had not .* for 4 lines/);
  });

  it("counts the time of each flush from its call, while pino holds it back", async () => {
    cluster.node("n1").autoCommit = false;
    open({ flushTimeoutMs: 1000 });
    await write("a\n");
    let ended = 0;
    const flushes = (async () => {
      for (; ended < 11; ended++) await flush();
    })();
    await turns(2);
    for (let call = 1; call < 10; call++) onFlushCall?.();
    await pass(500);
    onFlushCall?.();
    await pass(500);
    await turns(2);
    expect(ended).toBe(10);
    await Promise.all([flushes, pass(500)]);
  });

  it("keeps what fits during an outage, and counts the rest", async () => {
    cluster.node("n1").refuseAppends = new LogError("NO_QUORUM", "no majority answers");
    open({ maxBufferedBytes: 4096 });
    await write(joinLines(numbered(0, 1)));
    await pass(3000);
    await pass(2000);
    await write(joinLines(numbered(1, 6)));
    await write(joinLines(numbered(6, 10)));
    cluster.node("n1").refuseAppends = undefined;
    await flush();
    await finished(stream.end("later\n"));
    const gap = expect.stringContaining('"dropped":6');
    expect(await values()).toEqual([...numbered(0, 4), gap, "later"]);
    expect(said).toEqual([
      expect.stringContaining("has waited for 3 s, and keeps 1 line: "),
      expect.stringContaining("dropped 2 lines that did not fit into the buffer"),
      "appends again after 5 s",
      expect.stringContaining("dropped 6 lines that did not fit into the buffer"),
    ]);
  });

  it("stores each line once when the leader changes before its answer", async () => {
    const [first, second] = [cluster.node("n1"), cluster.node("n2")];
    first.autoCommit = false;
    open();
    await write("a\n");
    await until(() => first.nextOffset === 1);
    await write("b\n");
    second.copyLog(first);
    second.lead(2);
    first.follow("n2", 2);
    await finished(stream.end());
    expect(second.highWatermark).toBe(2);
    expect(said).toEqual([]);
  });

  it("keeps refused lines until the log accepts them", async () => {
    const node = cluster.node("n1");
    const append = node.append.bind(node);
    node.append = (_batch, settle) => {
      node.append = append;
      settle(new LogError("PERMISSION_DENIED", "the right is missing"));
    };
    open();
    await write("a\nb\n");
    await flush();
    expect(await values()).toEqual(["a", "b"]);
  });

  it("ends a flush and the exit after flushTimeoutMs, and says what is missing", async () => {
    const node = cluster.node("n1");
    node.autoCommit = false;
    open({ flushTimeoutMs: 1000 });
    await write("sent\n");
    await until(() => node.nextOffset === 1);
    await write("a\nb\n");
    await Promise.all([flush(), pass(1000)]);
    await Promise.all([finished(stream.end()), pass(1000)]);
    expect(said).toEqual([
      expect.stringContaining("got no answer for 1 line, which may be missing"),
      expect.stringContaining("dropped 2 lines that the cluster had not taken by the exit"),
    ]);
  });

  it("does not delay the exit if its TLS file is missing", async () => {
    open({ log: "app", tls: { ca: "missing.crt" } });
    await finished(stream.end("a\n"));
    expect(said).toEqual([expect.stringMatching(/^log app: .*dropped 1 line .*missing\.crt/)]);
  });
});

describe("The options of the pino transport", () => {
  it.each([
    [{ keyfield: "a" }, 'Did you mean "keyField"?'],
    [{ tls: { ca: "a", crt: "b" } }, 'no option "tls.crt"'],
    [{ tls: true }, "tls is a boolean"],
    [{ endpoints: undefined }, "no endpoint was given"],
    [{ endpoints: "http://a:1" }, "not a valid endpoint"],
    [{ log: "my log" }, "not a valid log name"],
    [{ keyField: 1 }, "keyField is not"],
    [{ maxBufferedBytes: "32MiB" }, "maxBufferedBytes is a string"],
    [{ flushTimeoutMs: 30_000 }, "from 0 to 8000"],
  ])("are refused with %j", (wrong, words) => {
    let text = "";
    try {
      settingsOf({ endpoints: "127.0.0.1:1", ...wrong } as TransportOptions);
    } catch (thrown) {
      const { code, message, hint } = LogError.from(thrown);
      text = `${code} ${message} ${hint}`;
    }
    expect(text).toMatch(/^INVALID_ARGUMENT /);
    expect(text).toContain(words);
  });
});
