import { createHash } from "node:crypto";
import { gzipSync } from "node:zlib";
import { describe, expect, it } from "vitest";
import { MAX_WHOLE_BODY_BYTES } from "../../../src/service/http/capacity.ts";
import { until } from "../../support/until.ts";
import { KEPT, serve } from "./raw-callers.ts";

const BODY = "a\nb\n";
const ZIPPED = gzipSync(BODY);

function digestOf(body: string | Buffer, algorithm = "sha256"): string {
  return createHash(algorithm).update(body).digest("base64");
}

const HEADERS: [string, (body: string | Buffer) => string][] = [
  ["content-digest", (body) => `sha-256=:${digestOf(body)}:`],
  ["content-digest", (body) => `later=:AA==:, sha-512=:${digestOf(body, "sha512")}:;note=1`],
  ["repr-digest", (body) => `sha-256=:${digestOf(body)}:`],
  ["unencoded-digest", (body) => `sha-256=:${digestOf(body)}:`],
  ["digest", (body) => `SHA-256=${digestOf(body)},MD5=${digestOf(body, "md5")}`],
  ["content-md5", (body) => digestOf(body, "md5")],
];

describe("A body with a digest", () => {
  it.each(HEADERS)("is stored only if its %s is right", async (name, valueOf) => {
    const { follower, post, stored } = await serve();
    const url = `${follower.address}/records`;

    const wrong = await post(BODY, { [name]: valueOf("other") }, url);
    const right = await post(BODY, { [name]: valueOf(BODY) }, url);

    expect([wrong.statusCode, right.statusCode]).toEqual([400, 200]);
    expect(stored()).toEqual(["a", "b"]);
  });

  it("is checked before its first batch is stored", async () => {
    const { node, post } = await serve();
    const body = "a line\n".repeat(25_000);

    await post(`${body}!`, { "content-md5": digestOf(body, "md5") });
    expect(node.nextOffset).toBe(0);

    await post(body, { "content-md5": digestOf(body, "md5") });
    expect(node.nextOffset).toBe(25_000);
  });

  it("is checked as it was sent, except for Unencoded-Digest", async () => {
    const { post } = await serve();

    const answer = await post(ZIPPED, {
      "content-encoding": "gzip",
      "repr-digest": `sha-256=:${digestOf(ZIPPED)}:`,
      "unencoded-digest": `sha-256=:${digestOf(BODY)}:`,
    });

    expect(answer.statusCode).toBe(200);
  });

  it.each([
    ["trailer: Content-Digest\r\n", BODY, 200],
    ["trailer: Content-Digest\r\n", "other", 400],
    ["", BODY, 400],
  ])("in a trailer, after %j and for %j, gets %i", async (announcement, digested, status) => {
    const { send, stored } = await serve();
    const head = `POST /records HTTP/1.1\r\n${KEPT}transfer-encoding: chunked\r\n${announcement}`;
    const trailer = `content-digest: sha-256=:${digestOf(digested)}:`;

    const caller = send(`${head}\r\n4\r\n${BODY}\r\n0\r\n${trailer}\r\n\r\n`);
    await caller.answered();

    expect([caller.statuses, stored().length]).toEqual([[status], status === 200 ? 2 : 0]);
  });

  it("counts with all its bytes, but leaves room for other appends", async () => {
    const { post, send } = await serve();
    const announce = (bytes: number) =>
      send(
        `POST /records HTTP/1.1\r\n${KEPT}content-md5: AA==\r\nexpect: 100-continue\r\n` +
          `content-length: ${bytes}\r\n\r\n`,
      );

    const callers = [0, 0, 1].map((more) => announce(MAX_WHOLE_BODY_BYTES + more));
    await until(() => callers.every(({ statuses }) => statuses.length > 0));

    const statuses = callers.flatMap((caller) => caller.statuses);
    expect(statuses.toSorted((one, other) => one - other)).toEqual([100, 413, 429]);
    expect((await post("x".repeat(100_000))).statusCode).toBe(200);
  });
});

describe("A header that the node cannot obey", () => {
  it.each([
    ["content-digest", "crc32c=:AAAAAA==:", 400],
    ["content-digest", "", 400],
    ["content-transfer-encoding", "base64", 400],
    ["content-transfer-encoding", "binary", 200],
    ["transfer-encoding", "deflate, chunked", 400],
    ["upload-offset", "100", 400],
    ["x-http-method-override", "DELETE", 400],
    ["content-type", "text/plain; charset=ebcdic", 415],
    ["content-type", "text/plain; charset=ks_c_5601-1987", 415],
    ["content-type", "text/plain; charset=Big5-HKSCS", 415],
    ["content-type", "text/plain; charset=Shift_JIS", 415],
    ["content-type", "text/plain; charset=UTF-16", 415],
    ["content-type", "text/plain; charset=ucs-2", 415],
    ["content-type", "application/octet-stream; charset=ebcdic", 200],
    ["content-type", "text/csv; header=present", 415],
    ["content-type", "text/tab-separated-values", 415],
    ["content-type", "application/vnd.ms-excel", 415],
    ["content-type", "text/plain; name=orders.csv", 200],
  ])("is refused, unless it changes nothing: %s: %s gets %i", async (name, value, status) => {
    const { post, stored } = await serve();

    const answer = await post(BODY, { [name]: value });

    expect([answer.statusCode, stored().length]).toEqual([status, status === 200 ? 2 : 0]);
  });
});

describe("Text with a charset", () => {
  it.each([
    ["ISO-8859-1", Buffer.from("Müller\n", "latin1"), ["Müller"]],
    ["utf-16le", Buffer.from("Müller\n\u0a0a\n", "utf16le"), ["Müller", "\u0a0a"]],
    ["UTF-16BE", Buffer.from("日本\n", "utf16le").swap16(), ["日本"]],
    ["UTF-16", Buffer.from("\uFEFF日本\n", "utf16le").swap16(), ["日本"]],
    ["EUC-JP", Buffer.from("c6fccbdc0a", "hex"), ["日本"]],
    ["GB2312", Buffer.from("c8d5b1be0a", "hex"), ["日本"]],
    ["windows-1251", Buffer.from("e4e00a", "hex"), ["да"]],
    ["ISO-8859-1", Buffer.from("\uFEFFMüller\n"), ["Müller"]],
    ["us-ascii", Buffer.from("Müller\n"), ["Müller"]],
    ["ISO-8859-1", Buffer.from("Müller\n"), ["Müller"]],
    ["windows-1252", Buffer.from("800ac3bc0afc", "hex"), ["€", "ü", "ü"]],
    ["EUC-JP", Buffer.from("610ac6", "hex"), []],
  ])(
    "is stored as UTF-8, or refused if it contradicts it: %s, %#",
    async (charset, body, lines) => {
      const { post, stored } = await serve();

      const answer = await post(body, { "content-type": `text/plain; charset=${charset}` });

      expect([answer.statusCode, stored()]).toEqual([lines.length > 0 ? 200 : 400, lines]);
    },
  );

  it("is stored as it is if it is UTF-8 declared as Latin-1, wherever its chunks end", async () => {
    const { post, stored } = await serve();
    const line = "日本語".repeat(30_000);

    const answer = await post(`${line}\n`, { "content-type": "text/plain; charset=ISO-8859-1" });

    expect([answer.statusCode, stored().map((one) => one === line)]).toEqual([200, [true]]);
  });
});
