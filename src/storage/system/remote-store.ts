import { Readable } from "node:stream";
import type * as Sdk from "@aws-sdk/client-s3";
import { FatalError } from "../../common/errors.ts";
import { isError } from "../../common/realms.ts";
import type { FileSystem } from "../disk/file-system.ts";
import { nodeFileSystem } from "./file-system.ts";
import { FolderStore, type RemoteStore } from "../remote/remote-store.ts";

/** A location with this prefix needs the packages in `PACKAGES`. */
const S3_LOCATION = "s3://";
const PACKAGES = "@aws-sdk/client-s3 @aws-sdk/lib-storage";

/** The size of one part of an upload. An upload keeps one part in memory at a time. */
const PART_BYTES = 8 << 20;

/**
 * Opens the store at `remote.storage.location`.
 * @throws FatalError("config") if the store cannot be used.
 */
export async function openRemoteStore(
  location: string,
  ownsProcess = true,
  fileSystem: FileSystem = nodeFileSystem,
): Promise<RemoteStore> {
  if (location.startsWith(S3_LOCATION)) return openS3Store(location);
  const store = new FolderStore(fileSystem, location);
  if (ownsProcess) process.on("exit", () => endDespite(store));
  return store;
}

/** How long to wait for the last log lines to reach their file before the process kills itself. */
const LAST_LINES_MS = 200;

/**
 * Kills the process if a call to the shared folder hangs. Node.js waits for its threads before it
 * exits, and a thread that is blocked on a network share may never finish.
 */
function endDespite(store: FolderStore): void {
  if (!store.hangs) return;
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, LAST_LINES_MS);
  process.kill(process.pid, "SIGKILL");
}

/** The parts of `s3://bucket/prefix?addressing=virtual`. */
interface S3Location {
  /** The location without its option. */
  readonly place: string;
  readonly Bucket: string;
  readonly prefix: string;
  /** Whether requests name the bucket in their path, and not in the host name. */
  readonly forcePathStyle: boolean;
}

/** @throws FatalError("config") if no bucket is named, or the option is unknown */
function parseS3Location(location: string): S3Location {
  const refusal = (what: string) =>
    new FatalError("config", `remote.storage.location: ${location} ${what}`);

  const [, place = location, option] = /^(.*)\?(.*)$/.exec(location) ?? [];
  if (option !== undefined && option !== "addressing=path" && option !== "addressing=virtual") {
    throw refusal(
      "has an unknown option; next: end it with ?addressing=virtual or ?addressing=path",
    );
  }

  const [Bucket = "", ...path] = place.slice(S3_LOCATION.length).split("/");
  if (Bucket === "") throw refusal("names no bucket");

  // Servers other than Amazon's seldom have a host name for each bucket.
  const { AWS_ENDPOINT_URL, AWS_ENDPOINT_URL_S3 = AWS_ENDPOINT_URL } = process.env;
  const forcePathStyle =
    option === undefined ? AWS_ENDPOINT_URL_S3 !== undefined : option === "addressing=path";
  return { place, Bucket, prefix: path.filter((part) => part !== "").join("/"), forcePathStyle };
}

/**
 * Keeps objects in a bucket. Region, credentials and endpoint come from the usual places of the AWS
 * SDK: variables, files, or the machine's role.
 * @throws FatalError("config") when the packages are not installed, or the location is invalid
 */
async function openS3Store(location: string): Promise<RemoteStore> {
  const { Bucket, forcePathStyle, place, prefix } = parseS3Location(location);
  const keyOf = (name: string) => (prefix === "" ? name : `${prefix}/${name}`);

  const { sdk, Upload } = await loadSdk();
  const shared = new sdk.S3Client({ forcePathStyle });

  return {
    place,
    async put(name, content, _bytes, signal) {
      const client = endingWith(shared, signal);
      const params = { Bucket, Key: keyOf(name), Body: Readable.from(content) };
      await new Upload({ client, params, partSize: PART_BYTES, queueSize: 1 }).done();
    },
    async get(name, position, length, signal) {
      const Range = `bytes=${position}-${position + length - 1}`;
      const command = new sdk.GetObjectCommand({ Bucket, Key: keyOf(name), Range });
      try {
        const { Body } = await endingWith(shared, signal).send(command);
        return (await Body?.transformToByteArray()) ?? new Uint8Array(0);
      } catch (thrown) {
        if (thrown instanceof sdk.NoSuchKey) return undefined;
        if (statusOf(thrown) === RANGE_NOT_SATISFIABLE) return new Uint8Array(0);
        throw thrown;
      }
    },
    async delete(name, signal) {
      const client = endingWith(shared, signal);
      try {
        await client.send(new sdk.DeleteObjectCommand({ Bucket, Key: keyOf(name) }));
      } catch (thrown) {
        // Amazon confirms the deletion of an absent object, but Google answers 404. The status is
        // not enough, because a wrong bucket or a proxy gives it too.
        if (!isError(thrown) || thrown.name !== "NoSuchKey") throw thrown;
      }
    },
    async list(folder, signal, renew) {
      const client = endingWith(shared, signal);
      const names: string[] = [];
      const Prefix = keyOf(`${folder}/`);
      const tokens = new Set<string | undefined>();
      for await (const { Contents = [], NextContinuationToken: token } of sdk.paginateListObjectsV2(
        { client },
        { Bucket, Prefix, Delimiter: "/" },
      )) {
        for (const { Key = "" } of Contents) names.push(`${folder}/${Key.slice(Prefix.length)}`);

        // A server that ignores the token would renew the timeout forever.
        if (tokens.has(token)) throw new Error(`its listing of ${Prefix} repeats a page`);
        tokens.add(token);
        renew?.();
      }
      return names;
    },
  };
}

/**
 * Wraps a client so that `abortSignal` aborts its requests. `Upload` needs this, because its own
 * `abort` leaves the current request open.
 */
function endingWith(client: Sdk.S3Client, abortSignal: AbortSignal | undefined): Sdk.S3Client {
  if (abortSignal === undefined) return client;
  const send = (command: Sdk.GetObjectCommand) => client.send(command, { abortSignal });
  return Object.assign(Object.create(client) as Sdk.S3Client, { send });
}

/** The HTTP status for a range that begins after the end of the object. */
const RANGE_NOT_SATISFIABLE = 416;

function statusOf(thrown: unknown): number | undefined {
  return (thrown as Partial<Sdk.S3ServiceException>).$metadata?.httpStatusCode;
}

async function loadSdk() {
  try {
    const sdk = await import("@aws-sdk/client-s3");
    const { Upload } = await import("@aws-sdk/lib-storage");
    return { sdk, Upload };
  } catch (cause) {
    // A bundle loads the packages with `require`, whose code lacks the prefix `ERR_`.
    if (!(cause as NodeJS.ErrnoException).code?.endsWith("MODULE_NOT_FOUND")) throw cause;
    throw new FatalError(
      "config",
      "remote.storage.location: the S3 protocol needs two packages that are not installed; " +
        `next: npm install ${PACKAGES}`,
      cause,
    );
  }
}
