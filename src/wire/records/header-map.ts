// Programs see headers as a map of texts, which cannot show binary values or repeated names. A map
// that lacks something therefore carries the stored headers, so that a copy of its record is exact.
import { asBuffer, readText } from "../codecs/short-text.ts";
import {
  type EncodedHeaders,
  headerName,
  headerText,
  listHeaders,
  type NewHeader,
  type RecordHeader,
} from "./record-batch.ts";

/** The symbol is registered, because each bundle of Balsa has its own copy of this module. */
const STORED = Symbol.for("balsa.storedHeaders");

/** How to read one form of a record's headers. */
interface HeaderForm<Headers> {
  name(headers: Headers, i: number): string;
  text(headers: Headers, i: number): string;
  list(headers: Headers): readonly RecordHeader[];
}

const ENCODED: HeaderForm<EncodedHeaders> = {
  name: headerName,
  text: headerText,
  list: listHeaders,
};

const LISTED: HeaderForm<readonly RecordHeader[]> = {
  name: (headers, i) => (headers[i] as RecordHeader).name,
  text(headers, i) {
    const { value } = headers[i] as RecordHeader;
    return readText(asBuffer(value), 0, value.length);
  },
  list: (headers) => headers,
};

export function readHeaders(headers: readonly RecordHeader[]): ReadonlyMap<string, string> {
  return mapOf(headers, LISTED);
}

/** Gives the same map as {@link readHeaders}, without an object and a view for each header. */
export function mapHeaders(headers: EncodedHeaders): ReadonlyMap<string, string> {
  return mapOf(headers, ENCODED);
}

function mapOf<Headers extends { readonly length: number }>(
  headers: Headers,
  form: HeaderForm<Headers>,
): ReadonlyMap<string, string> {
  const byName = new Map<string, string>();
  let isLossy = false;
  for (let i = 0; i < headers.length; i++) {
    const text = form.text(headers, i);
    isLossy ||= text.includes("\uFFFD");
    byName.set(form.name(headers, i), text);
  }
  return isLossy || byName.size < headers.length ? withStored(byName, form.list(headers)) : byName;
}

export function withStored<T extends object>(map: T, stored: readonly RecordHeader[]): T {
  return Object.defineProperty(map, STORED, { value: stored });
}

/**
 * Returns the stored headers that a map carries, without those that it has lost or changed since,
 * and then its other ones. Returns undefined if the map carries none.
 * @param encode converts one of the other headers
 */
export function exactHeaders(
  headers: object,
  encode = textHeader,
): readonly NewHeader[] | undefined {
  const stored = Reflect.get(headers, STORED) as readonly RecordHeader[] | undefined;
  if (stored === undefined) return undefined;
  const [now, before] = [headers as ReadonlyMap<string, string>, readHeaders(stored)];
  const isSame = (name: string) => now.get(name) === before.get(name);
  const others = [...now].filter(([name]) => !before.has(name) || !isSame(name));
  return [...stored.filter(({ name }) => isSame(name)), ...others.map(encode)];
}

/** Copies a map together with the stored headers that it carries. */
export function copyHeaders<K, V>(headers: ReadonlyMap<K, V>): Map<K, V> {
  const stored = Reflect.get(headers, STORED) as readonly RecordHeader[] | undefined;
  return stored === undefined ? new Map(headers) : withStored(new Map(headers), stored);
}

export function headersToStore(headers: ReadonlyMap<string, string>): readonly NewHeader[] {
  return exactHeaders(headers) ?? [...headers].map(textHeader);
}

function textHeader([name, value]: [string, string]): NewHeader {
  return { name, value };
}
