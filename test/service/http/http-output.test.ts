import { IncomingMessage, ServerResponse } from "node:http";
import { Socket } from "node:net";
import { expect, it, vi } from "vitest";
import { RecordOutput } from "../../../src/service/http/output.ts";
import { turns } from "../../support/until.ts";

const READER = { signal: new AbortController().signal, holdText: () => {} };

it("An event stream that has ended sends no heartbeat while its reader is stalled", async () => {
  // A response without a socket buffers its bytes, as it does when the reader is stalled.
  const response = new ServerResponse(new IncomingMessage(new Socket()));
  const failed = vi.fn<() => void>();
  response.on("error", failed);
  let beat = () => {};
  const after = (_delayMs: number, run: () => void) => {
    beat = run;
    return () => {};
  };
  new RecordOutput(response, READER, { after, defer: () => {} }).begin([0]);
  response.end();
  beat();
  await turns(1);
  expect(failed).not.toHaveBeenCalled();
});

it("A record with Unicode's line breaks is one line for Python's iter_lines too", async () => {
  const response = new ServerResponse(new IncomingMessage(new Socket()));
  const write = vi.spyOn(response, "write").mockImplementation((_, taken) => {
    (taken as unknown as () => void)();
    return true;
  });
  const value = "a\u0085b\u2028c\u2029";
  const record = { offset: 0, key: null, value: Buffer.from(value), headers: new Map() };
  await new RecordOutput(response, READER, undefined).write(
    [{ index: 0, partition: 0, records: [record as never] }],
    false,
  );

  const line = String(write.mock.lastCall?.[0]);
  expect(line).toMatch(/^[ -~]+\n$/);
  expect(JSON.parse(line)).toMatchObject({ value });
});

it("An event stream sends no heartbeat in the middle of a record", () => {
  const response = new ServerResponse(new IncomingMessage(new Socket()));
  let beat = () => {};
  const after = (_delayMs: number, run: () => void) => {
    beat = run;
    return () => {};
  };
  const output = new RecordOutput(response, READER, { after, defer: () => {} });
  output.begin([0]);
  const write = vi.spyOn(response, "write").mockReturnValue(true);
  const record = { offset: 0, value: Buffer.alloc(100_000, "x"), headers: [] };

  void output.write([{ index: 0, partition: 0, records: [record as never] }], false);
  beat();

  expect(write.mock.calls.map(([piece]) => String(piece).at(-1))).toEqual(["x"]);
});
