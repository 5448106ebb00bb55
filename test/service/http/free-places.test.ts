import * as fc from "fast-check";
import { expect, it, vi } from "vitest";
import { type Capacity, MAX_UPLOAD_BYTES } from "../../../src/service/http/capacity.ts";
import { HEARTBEAT_MS } from "../../../src/service/http/output.ts";
import { rounds, SEED } from "../../support/seed.ts";
import { turns, until } from "../../support/until.ts";
import { appendOf, FOLLOW, KEPT, PROBE, type RawCaller, serve } from "./raw-callers.ts";

/** The shares of a port with 160 connections. */
const PLACES = [
  ["appends", 53],
  ["reads", 32],
  ["event streams", 32],
] as const;

const REQUESTS = {
  probe: PROBE,
  metrics: `GET /metrics HTTP/1.1\r\n${KEPT}\r\n`,
  read: `GET /records?limit=5 HTTP/1.1\r\n${KEPT}\r\n`,
  stream: FOLLOW.replace("/records", "/records?from=end"),
  append: appendOf("a"),
  refusedAppend: appendOf("a", "/records?nonsense"),
  unfinishedAppend: `POST /records HTTP/1.1\r\n${KEPT}content-length: 900000\r\n\r\na\n`,
  manyAppends: appendOf("a").repeat(40),
  flood: PROBE.repeat(400),
  halfAHead: "POST /reco",
  nonsense: "\0\r\n\r\n",
};

const EXITS = {
  close: ({ socket }: RawCaller) => socket.destroy(),
  reset: ({ socket }: RawCaller) => socket.resetAndDestroy(),
  endHalf: ({ socket }: RawCaller) => socket.end(),
};

const keyOf = <T extends object>(table: T) =>
  fc.constantFrom(...(Object.keys(table) as (keyof T)[]));

const VISIT = fc.record({
  requests: fc.array(keyOf(REQUESTS), { maxLength: 4 }),
  turnsToStay: fc.nat(12),
  exit: keyOf(EXITS),
});

/** @throws LogError BACKPRESSURE unless every place and all memory for appends are free */
function takeEverything(capacity: Capacity): void {
  const places = PLACES.flatMap(([kind, count]) =>
    Array.from({ length: count }, () => capacity.take(kind)),
  );
  for (const place of places.slice(0, MAX_UPLOAD_BYTES >> 20)) place.grow(1 << 20, true);
  for (const place of places) place.release();
}

it("frees all places of the HTTP port after any mix of callers has left", async () => {
  const mixes = fc.array(VISIT, { minLength: 1, maxLength: 12 });
  const { leader, scheduler, send } = await serve(160);
  const admit = vi.spyOn(leader.connections, "admit");

  const property = fc.property(mixes, async (visits) => {
    admit.mockClear();
    const callers = visits.map(() => send(""));
    await until(() => admit.mock.calls.length === visits.length);
    await until(() => callers.every(({ socket }) => !socket.connecting));

    const left = visits.map(async ({ requests, turnsToStay, exit }, at) => {
      callers[at].socket.write(requests.map((name) => REQUESTS[name]).join(""));
      await turns(turnsToStay);
      EXITS[exit](callers[at]);
    });
    await Promise.all(left);

    // The node reads nothing behind a flood, so only a failed heartbeat shows a reader has left.
    await turns(20);
    for (const { socket } of callers) socket.destroy();
    for (let beat = 0; beat < 50 && leader.connections.count > 0; beat++) {
      await turns(20);
      scheduler.advance(HEARTBEAT_MS);
    }
    await turns(5);

    expect(leader.connections.count).toBe(0);
    expect(() => takeEverything(leader.calls as Capacity)).not.toThrow();
    expect(scheduler.timers).toBe(0);
  });

  await fc.assert(property, { seed: SEED, numRuns: rounds(40), endOnFailure: true });
});
