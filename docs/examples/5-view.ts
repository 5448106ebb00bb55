import { codecs, connect } from "balsa";

interface Service {
  readonly url: string;
}

// The log must be compacted by key: `balsa config set cleanup.policy=compact`.
// That deletes all records of a key except the newest.
await using client = await connect(process.env["BALSA_ENDPOINTS"] ?? "127.0.0.1:7101");
await using services = client.view({ codec: codecs.json<Service>(), prefix: "svc/" });

// After a start, nodes read the whole log first.
await services.ready();
const { offset } = await services.put("svc/api", { url: "http://a" });
// Compare and set: only if nobody else has changed it.
await services.put("svc/api", { url: "http://b" }, { ifOffset: offset });
// Includes everything that was acknowledged, whichever node answers.
console.log(await services.get("svc/api"));
for await (const [key, { url }, at] of services.entries()) console.log(key, url, at);

await services.del("svc/api");
// All changes since the loop above began.
for await (const { type, key, offset } of services.watch()) {
  console.log(type, key, offset);
  if (type === "del") break;
}
