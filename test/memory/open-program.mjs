// Reads one large batch in small pages, and prints how many records that gave.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { open } from "balsa/node";

const folder = mkdtempSync(join(tmpdir(), "balsa-memory-"));
const client = await open(folder);
const values = Array.from({ length: 30_000 }, (_, at) => `record ${at}`);
await client.producer().appendBatch(values);

let count = 0;
for (let offset = 0; offset < values.length; offset += 20) {
  count += (await client.read(offset, 20)).length;
}
console.log(count);

await client.close();
rmSync(folder, { recursive: true });
