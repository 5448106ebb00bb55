import { IncomingMessage, ServerResponse } from "node:http";
import { Socket } from "node:net";
import { expect, it, vi } from "vitest";
import { RecordOutput } from "../../../src/service/http/output.ts";
import { turns } from "../../support/until.ts";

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
  new RecordOutput(response, new AbortController().signal, { after, defer: () => {} }).begin(0);
  response.end();
  beat();
  await turns(1);
  expect(failed).not.toHaveBeenCalled();
});
