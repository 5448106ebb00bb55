import { expect, it } from "vitest";
import { deferred } from "../../../../../src/common/promises.ts";
import { startFaultRig } from "../../../../client/fault-rig.ts";

it("Followers know that jobs run, so that they can fit their heaps to them", async () => {
  const { caller, cluster } = await startFaultRig();
  const client = await cluster.result(caller("n1").connect());
  const running = () => cluster.openLogs.map((log) => log.replica().queues.runsJobs);
  await cluster.result(client.producer().append("job"));
  expect(running()).toEqual([false, false, false]);

  const [finished, stop] = [deferred<void>(), new AbortController()];
  const working = client.queue("q").work(() => finished.promise, { signal: stop.signal });
  await cluster.until("all nodes know of the job", () => running().every(Boolean));

  finished.resolve();
  stop.abort();
  await cluster.result(working);
  await cluster.until("no node runs jobs", () => !running().includes(true));
});
