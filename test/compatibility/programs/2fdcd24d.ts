// Release 0.6.0 added no types, so this program only uses older ones in other ways.
import { mock } from "node:test";
import type { Client, Log } from "balsa";
import type { TestCluster } from "balsa/testing";

export function spyOn(client: Client): unknown[] {
  const { calls } = mock.method(client, "log").mock;
  return calls.map(({ arguments: [name], result }) => [name.length, result?.name]);
}

export const traced = (log: Log): Pick<Log, "producer" | "tail" | "group"> => ({
  producer: (options) => log.producer({ ...options, lingerMs: 0 }),
  tail: (...words) => log.tail(...words),
  group: (name, options) => log.group(`test-${name}`, options),
});

// Refused since bdace309, where `startFaults` also takes an object of options.
((kinds) => void kinds?.length) satisfies TestCluster["startFaults"];
