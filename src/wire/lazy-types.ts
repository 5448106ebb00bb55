import type { AnyNestedObject, INamespace, IType, Type } from "protobufjs";
import protobuf from "protobufjs/light.js";

/** A message or an enum, and the names of the packages around it. */
interface Definition {
  readonly path: readonly string[];
  readonly name: string;
  readonly object: AnyNestedObject;
}

/**
 * Builds each message of a schema when it is first needed. protobufjs generates code for each
 * message that it is given, and a short program uses few of them.
 */
export class LazyTypes {
  readonly #root = new protobuf.Root();
  readonly #missing: Map<string, Definition[]>;
  readonly #adapt: (object: AnyNestedObject) => AnyNestedObject;

  /** @param adapt returns the form in which a message or an enum is built */
  constructor(schema: INamespace, adapt: (object: AnyNestedObject) => AnyNestedObject) {
    this.#missing = Map.groupBy(definitionsIn(schema, []), ({ name }) => name);
    this.#adapt = adapt;
  }

  /** Returns the message that has this name within the package `path`. */
  lookUp(path: readonly string[], typeName: string): Type {
    // Names are compared without their packages, which at worst builds a definition too many.
    const needed = new Set(typeName.split("."));
    for (const wanted of needed) {
      for (const { path: outer, name, object } of this.#missing.get(wanted) ?? []) {
        this.#root.define([...outer], { [name]: this.#adapt(object) });
        for (const used of namesIn(object)) needed.add(used);
      }
      this.#missing.delete(wanted);
    }

    this.#root.resolveAll();
    return this.#root.define([...path]).lookupType(typeName);
  }
}

function isPackage(object: AnyNestedObject): object is INamespace {
  return !("fields" in object || "values" in object || "methods" in object);
}

function* definitionsIn(outer: INamespace, path: readonly string[]): Generator<Definition> {
  for (const [name, object] of Object.entries(outer.nested ?? {})) {
    if (isPackage(object)) yield* definitionsIn(object, [...path, name]);
    else yield { path, name, object };
  }
}

/** Yields the names in the types of a message's fields, and in those of its nested messages. */
function* namesIn({ fields = {}, nested = {} }: Partial<IType>): Generator<string> {
  for (const { type } of Object.values(fields)) yield* type.split(".");
  for (const inner of Object.values(nested)) yield* namesIn(inner);
}
