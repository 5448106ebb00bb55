import protobuf from "protobufjs";
import { schemaOf } from "../../src/wire/schemas.ts";

/** A request and a response of a call, with every field set. */
export function samplesOf(file: string, call: string): { request: object; response: object } {
  const [, name] = file.split("/");
  const schema = protobuf.Root.fromJSON(schemaOf(file));
  const service = schema.resolveAll().lookup(`balsa.${name}.v1`) as protobuf.Namespace;
  const method = service.nestedArray.find((one) => one instanceof protobuf.Service)?.methods[call];
  if (!method?.resolvedRequestType || !method.resolvedResponseType) {
    throw new Error(`${file} has no call ${call}`);
  }
  return {
    request: messageOf(method.resolvedRequestType),
    response: messageOf(method.resolvedResponseType),
  };
}

function messageOf({ fieldsArray }: protobuf.Type): object {
  return Object.fromEntries(
    fieldsArray.map((field) => [field.name, field.repeated ? [valueOf(field)] : valueOf(field)]),
  );
}

function valueOf({ id, name, type, resolvedType }: protobuf.Field): unknown {
  if (type === "bytes" || type === "RecordBatch") return Buffer.from(name);
  if (resolvedType instanceof protobuf.Type) return messageOf(resolvedType);
  if (resolvedType instanceof protobuf.Enum) return Object.keys(resolvedType.values).at(-1);
  if (type === "string") return name;
  return type === "bool" ? true : id;
}
