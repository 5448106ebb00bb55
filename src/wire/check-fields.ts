// protobufjs builds all objects of a message before anybody can look at them, and an object takes
// over a hundred times the two bytes that ask for it. So the bytes are walked first.
import { isUtf8 } from "node:buffer";
import protobuf from "protobufjs/light.js";
import { invalid } from "../common/errors.ts";
import { MAX_MESSAGE_ELEMENTS } from "../common/limits.ts";

const WIRE_BYTES = 2;
const WIRE_TYPES: Readonly<Record<string, number>> = protobuf.types.basic;

/**
 * Refuses a message whose lists have too many elements together, or whose text is not UTF-8. It
 * also refuses one in which a batch comes twice: in protobuf, its parts count together, but
 * protobufjs reads a batch as bytes, and keeps only the last ones.
 * @throws LogError INVALID_ARGUMENT, or another error if the bytes do not fit the type
 */
export function checkFields(type: protobuf.Type, bytes: Uint8Array): void {
  new FieldWalk(bytes).message(type, bytes.length);
}

class FieldWalk {
  readonly #reader: protobuf.Reader;
  #elements = 0;

  constructor(bytes: Uint8Array) {
    this.#reader = protobuf.Reader.create(bytes);
  }

  message(type: protobuf.Type, end: number): void {
    const reader = this.#reader;
    const seen: protobuf.Field[] = [];
    while (reader.pos < end) {
      const tag = reader.uint32();
      const field = type.fieldsById[tag >>> 3];
      if (field === undefined) {
        reader.skipType(tag & 7);
        continue;
      }

      if (field.options?.["isBatch"] === true && !field.repeated) {
        if (seen.includes(field)) throw twice(field);
        seen.push(field);
      }
      this.#field(field, tag & 7);
    }
    if (reader.pos !== end) throw new RangeError(`a field runs over the end of ${type.name}`);
  }

  #field(field: protobuf.Field, wireType: number): void {
    const reader = this.#reader;
    const { resolvedType: inner } = field;
    const declared =
      WIRE_TYPES[inner instanceof protobuf.Enum ? "int32" : field.type] ?? WIRE_BYTES;

    if (wireType === declared) {
      if (field.repeated) this.#count(field);
      if (inner instanceof protobuf.Type) this.message(inner, reader.uint32() + reader.pos);
      else if (field.type !== "string") reader.skipType(declared);
      else if (!isUtf8(reader.bytes())) throw notUtf8(field);
      return;
    }

    // protobufjs would silently skip a field with another wire type.
    const isPacked = field.repeated && wireType === WIRE_BYTES;
    if (!isPacked) throw new TypeError(`${field.name} has the wire type ${wireType}`);
    for (const end = reader.uint32() + reader.pos; reader.pos < end; reader.skipType(declared)) {
      this.#count(field);
    }
  }

  #count({ name, parent }: protobuf.Field): void {
    if (++this.#elements <= MAX_MESSAGE_ELEMENTS) return;
    throw invalid(
      `the list "${name}" of ${parent?.name} is too long: ` +
        `the lists of a message may have ${MAX_MESSAGE_ELEMENTS} elements together`,
      "send them in several messages",
    );
  }
}

function twice({ name, parent }: protobuf.Field): Error {
  return invalid(
    `${parent?.name} has the field "${name}" twice`,
    "send it once, with all its content: do not join encoded messages",
  );
}

function notUtf8({ name, parent }: protobuf.Field): Error {
  return invalid(
    `the field "${name}" of ${parent?.name} is not UTF-8`,
    "encode names and other text as UTF-8",
  );
}
