import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { onTestFinished } from "vitest";

/** An S3 server on loopback, for small objects. */
export class FakeBucket {
  readonly location = "s3://bucket";
  readonly objects = new Map<string, Buffer>();
  /** The only way in which a request may name the bucket. */
  addressing: "path" | "virtual" = "path";
  /** Runs before each page of a listing, and returns the number of the next page, if any. */
  nextPage: (page: number, prefix: string) => Promise<number | undefined> = async () => undefined;

  /** Serves until the test ends. Returns the variables that point the AWS SDK at this server. */
  async listen(): Promise<Record<string, string>> {
    const server = createServer((request, response) => {
      this.#answer(request, response).catch(() => response.destroy());
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => server.close().closeAllConnections());
    return {
      AWS_ENDPOINT_URL_S3: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
      AWS_EC2_METADATA_DISABLED: "true",
      AWS_REGION: "us-east-1",
      AWS_ACCESS_KEY_ID: "dummy",
      AWS_SECRET_ACCESS_KEY: "dummy",
    };
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
    const { pathname, searchParams } = new URL(request.url ?? "", "http://127.0.0.1");
    const notFound = (code: string) =>
      response.writeHead(404).end(`<Error><Code>${code}</Code></Error>`);
    const isVirtual = request.headers.host?.startsWith("bucket.") === true;
    if (isVirtual !== (this.addressing === "virtual")) {
      return response.writeHead(403).end("<Error><Code>AddressingForbidden</Code></Error>");
    }
    if (!isVirtual && !pathname.startsWith("/bucket")) return notFound("NoSuchBucket");

    const key = pathname.slice(isVirtual ? 1 : "/bucket/".length);
    if (request.method === "PUT") this.objects.set(key, await buffer(request));
    // Google's server refuses to delete an absent object.
    if (request.method === "DELETE" && !this.objects.delete(key)) return notFound("NoSuchKey");

    if (request.method !== "GET") return response.end();
    if (key === "") return response.end(await this.#page(searchParams));

    const object = this.objects.get(key);
    if (!object) return notFound("NoSuchKey");
    const [, first, last] = (request.headers.range ?? "").split(/[=-]/);
    return response.writeHead(206).end(object.subarray(Number(first), Number(last) + 1));
  }

  /** Each page has one key, and the last page has the rest. */
  async #page(query: URLSearchParams): Promise<string> {
    const prefix = query.get("prefix") ?? "";
    const page = Number(query.get("continuation-token"));
    const next = await this.nextPage(page, prefix);
    const contents = [...this.objects.keys()]
      .filter((key) => key.startsWith(prefix) && !key.includes("/", prefix.length))
      .slice(page, next)
      .map((key) => `<Contents><Key>${key}</Key></Contents>`);
    const token =
      next === undefined ? "" : `<NextContinuationToken>${next}</NextContinuationToken>`;
    return `<ListBucketResult>${contents.join("")}${token}</ListBucketResult>`;
  }
}
