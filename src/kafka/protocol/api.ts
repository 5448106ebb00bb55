import {
  type Field,
  int16,
  int32,
  nullableString,
  Reader,
  struct,
  taggedFields,
  type ValueOf,
  Writer,
} from "./fields.ts";

/** One call of Kafka's protocol, in the versions that the port serves. */
export interface Api<Request = unknown, Response = unknown> {
  readonly name: string;
  readonly key: number;
  readonly versions: readonly [min: number, max: number];
  /**
   * The first version with Kafka's "flexible" encoding (varint lengths and tagged fields), if any.
   */
  readonly flexibleFrom?: number;
  /** The limit for the array elements of a request, if it is not the usual one. */
  readonly maxElements?: number;
  readonly request: Field<Request>;
  readonly response: Field<Response>;
}

export type RequestOf<A extends Api> = ValueOf<A["request"]>;
export type ResponseOf<A extends Api> = ValueOf<A["response"]>;

/** Every message begins with the number of its other bytes. */
export const SIZE_BYTES = 4;

/** The largest answer. A small request could otherwise ask for one large thing very often. */
export const MAX_ANSWER_BYTES = 16 << 20;

export const requestHeader = struct({
  key: int16,
  version: int16,
  correlationId: int32,
  clientId: nullableString,
});

/**
 * The number that identifies the request type ApiVersions. Its response header never has tagged
 * fields, so that a client of any version can read it.
 */
export const API_VERSIONS_KEY = 18;

export function isFlexible({ flexibleFrom = Infinity }: Api, version: number): boolean {
  return version >= flexibleFrom;
}

/** Decodes the part of a request that follows {@link requestHeader}. */
export function readRequest<Request>(api: Api<Request>, version: number, reader: Reader): Request {
  reader.maxElements = api.maxElements ?? reader.maxElements;
  reader.isFlexible = isFlexible(api, version);
  taggedFields.read(reader, version);
  return api.request.read(reader, version);
}

/** Returns what `write` writes, after its size. */
export function framed(write: (writer: Writer) => void, maxBytes?: number): Buffer {
  const writer = new Writer(maxBytes);
  writer.take(SIZE_BYTES);
  write(writer);
  writer.bytes.writeInt32BE(writer.at - SIZE_BYTES, 0);
  return writer.bytes.subarray(0, writer.at);
}

export function encodeResponse<Response>(
  api: Api<unknown, Response>,
  version: number,
  correlationId: number,
  response: Response,
): Buffer {
  return framed((writer) => {
    int32.write(writer, correlationId, version);
    writer.isFlexible = isFlexible(api, version);
    if (api.key !== API_VERSIONS_KEY) taggedFields.write(writer, undefined, version);
    api.response.write(writer, response, version);
  }, MAX_ANSWER_BYTES);
}

/** Encodes a request as a client does. The simulator and the tests need this direction. */
export function encodeRequest<Request>(
  api: Api<Request>,
  version: number,
  correlationId: number,
  request: Request,
  clientId = "balsa",
): Buffer {
  return framed((writer) => {
    requestHeader.write(writer, { key: api.key, version, correlationId, clientId }, version);
    writer.isFlexible = isFlexible(api, version);
    taggedFields.write(writer, undefined, version);
    api.request.write(writer, request, version);
  });
}

/** Decodes an answer, without its size, as a client does. */
export function decodeResponse<Response>(
  api: Api<unknown, Response>,
  version: number,
  message: Uint8Array,
): { readonly correlationId: number; readonly response: Response } {
  const reader = new Reader(message, message.length);
  const correlationId = int32.read(reader, version);
  reader.isFlexible = isFlexible(api, version);
  if (api.key !== API_VERSIONS_KEY) taggedFields.read(reader, version);
  return { correlationId, response: api.response.read(reader, version) };
}
