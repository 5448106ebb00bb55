import { describe, expect, it } from "vitest";
import { MIN_OPEN_FILES, RESERVED_FILES } from "../../../src/common/limits.ts";
import { portLimits, withKafkaPort } from "../../../src/wire/ports/port-limits.ts";

describe("the limits of a node's ports", () => {
  it.each([MIN_OPEN_FILES, 256, 1024, 20_000])(
    "reserve files for the log when the process may open %i",
    (openFiles) => {
      const { client, peer, http } = portLimits(openFiles);
      const connections = client.connections + peer.connections + http.connections;
      expect(connections).toBeLessThanOrEqual(openFiles - RESERVED_FILES);
      for (const port of [client, peer, http]) {
        expect(port.perAddress).toBeGreaterThan(port.connections / 2);
        expect(port.perAddress).toBeLessThan(port.connections);
      }
      expect(peer.connections, "room for the members of five").toBeGreaterThanOrEqual(16);
    },
  );

  it.each([MIN_OPEN_FILES, 256, 1024, 5000, 20_000])(
    "give the Kafka port a share of %i files only while it is open",
    (openFiles) => {
      const closed = portLimits(openFiles);
      expect(closed.kafka.connections).toBe(0);
      const { client, http, kafka, peer } = withKafkaPort(closed);
      expect(peer).toEqual(closed.peer);
      expect(http.connections).toBeGreaterThanOrEqual(Math.min(160, closed.http.connections));
      const all = [client, http, kafka, peer].reduce((sum, port) => sum + port.connections, 0);
      expect(all).toBeLessThanOrEqual(openFiles - RESERVED_FILES);
      expect(Math.min(client.connections, kafka.connections)).toBeGreaterThanOrEqual(20);
    },
  );

  it("give the HTTP port more connections only from files that nobody else needs", () => {
    const [few, many] = [portLimits(4096), portLimits(65_536)];

    expect([few.http.connections, few.client.connections]).toEqual([160, 3744]);
    expect(many.http.perAddress).toBeGreaterThan(1000 + 500);
  });

  it("fail with one line when the process may open too few files", () => {
    expect(() => portLimits(64)).toThrow(
      `this process may open 64 files, and a node needs ${MIN_OPEN_FILES}: raise the limit`,
    );
  });
});
