// Programs see headers as a map of texts, which cannot show binary values or repeated names. A map
// that lacks something therefore carries the stored headers, so that a copy of its record is exact.
import type { RecordHeader } from "./record-batch.ts";

/** The symbol is registered, because each bundle of Balsa has its own copy of this module. */
const STORED = Symbol.for("balsa.storedHeaders");

export function readHeaders(headers: readonly RecordHeader[]): ReadonlyMap<string, string> {
  const byName = new Map<string, string>();
  let isLossy = false;
  for (const { name, value } of headers) {
    const text = Buffer.from(value.buffer, value.byteOffset, value.length).toString();
    isLossy ||= text.includes("\uFFFD");
    byName.set(name, text);
  }
  return isLossy || byName.size < headers.length ? withStored(byName, headers) : byName;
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
): readonly RecordHeader[] | undefined {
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

export function headersToStore(headers: ReadonlyMap<string, string>): readonly RecordHeader[] {
  return exactHeaders(headers) ?? [...headers].map(textHeader);
}

function textHeader([name, text]: [string, string]): RecordHeader {
  return { name, value: Buffer.from(text) };
}
