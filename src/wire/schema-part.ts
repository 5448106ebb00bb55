import type { AnyNestedObject, INamespace, IType } from "protobufjs";

/**
 * Returns the part of a schema that one message needs. protobufjs generates code for each message
 * that it is given, and a short program uses few of them.
 */
export function partFor(schema: INamespace, typeName: string): INamespace {
  const definitions = [...definitionsIn(schema)];

  // Names are compared without their packages, which at worst keeps a definition too many.
  const needed = new Set(typeName.split("."));
  for (const wanted of needed) {
    for (const [name, definition] of definitions) {
      if (name === wanted) for (const used of namesIn(definition)) needed.add(used);
    }
  }
  return keeping(schema, needed);
}

function isPackage(object: AnyNestedObject): object is INamespace {
  return !("fields" in object || "values" in object || "methods" in object);
}

function* definitionsIn({ nested = {} }: INamespace): Generator<[string, AnyNestedObject]> {
  for (const [name, object] of Object.entries(nested)) {
    if (isPackage(object)) yield* definitionsIn(object);
    else yield [name, object];
  }
}

/** Yields the names in the types of a message's fields, and in those of its nested messages. */
function* namesIn({ fields = {}, nested = {} }: Partial<IType>): Generator<string> {
  for (const { type } of Object.values(fields)) yield* type.split(".");
  for (const inner of Object.values(nested)) yield* namesIn(inner);
}

function keeping(outer: INamespace, needed: ReadonlySet<string>): INamespace {
  const nested: Record<string, AnyNestedObject> = {};
  for (const [name, object] of Object.entries(outer.nested ?? {})) {
    if (isPackage(object)) nested[name] = keeping(object, needed);
    else if (needed.has(name)) nested[name] = object;
  }
  return { ...outer, nested };
}
