import { once } from "node:events";
import { Agent, type IncomingMessage, request } from "node:http";
import { connect, type Socket } from "node:net";
import { onTestFinished } from "vitest";
import { portOf } from "../../../src/common/address.ts";
import { startHttp } from "../../../src/service/http/server.ts";
import { frameRecords } from "../../../src/wire/records/frame-records.ts";
import { startFakeCluster } from "../../support/fake-cluster.ts";
import { until } from "../../support/until.ts";
import { ManualScheduler } from "../../transport/manual-scheduler.ts";

export const KEPT = "host: localhost\r\nconnection: keep-alive\r\n";
export const PROBE = `GET /livez HTTP/1.1\r\n${KEPT}\r\n`;
export const FOLLOW = `GET /records HTTP/1.1\r\n${KEPT}accept: text/event-stream\r\n\r\n`;

export function appendOf(body: string, path = "/records"): string {
  return `POST ${path} HTTP/1.1\r\n${KEPT}content-length: ${body.length}\r\n\r\n${body}`;
}

/** Starts a leader and a follower, whose time stands still. */
export async function serve(connections = 3200) {
  const cluster = await startFakeCluster(2);
  const scheduler = new ManualScheduler();
  const options = { limits: { connections, perAddress: connections }, scheduler };
  const [leader, follower] = await Promise.all(
    cluster.services.map(({ log }) => startHttp(log, "127.0.0.1:0", options)),
  );
  const agent = new Agent({ keepAlive: true });
  onTestFinished(async () => {
    // A port would wait for its open appends.
    for (const { connections } of [leader, follower]) connections.closeAll();
    await Promise.all([leader.close(), follower.close()]);
    await cluster[Symbol.asyncDispose]();
    agent.destroy();
  });

  const post = async (body: string | Buffer, headers = {}, url = `${leader.address}/records`) => {
    const sent = request(`http://${url}`, { method: "POST", agent, headers });
    sent.write(body);
    const [answer] = (await once(sent.end(), "response")) as [IncomingMessage];
    await answer.toArray();
    return answer;
  };
  const stored = () =>
    cluster
      .node("n1")
      .frames.filter(({ header }) => header.type === "data")
      .flatMap(frameRecords)
      .map(({ value }) => Buffer.from(value).toString());
  const send = (text: string, to = leader) => new RawCaller(portOf(to.address), text);
  const [node, leaderCalls] = [cluster.node("n1"), cluster.services[0].log.context.calls];
  const { pending } = cluster.services[0].log;
  return { leader, follower, leaderCalls, node, pending, post, scheduler, send, stored };
}

export class RawCaller {
  readonly socket: Socket;
  received = "";

  constructor(port: number, text: string) {
    this.socket = connect(port, "127.0.0.1").on("error", () => undefined);
    this.socket.on("data", (chunk) => (this.received += chunk.toString())).write(text);
  }

  get statuses(): number[] {
    return [...this.received.matchAll(/HTTP\/1\.1 (\d+)/g)].map(([, status]) => Number(status));
  }

  answered(count = 1): Promise<void> {
    return until(() => this.statuses.length >= count);
  }

  ended(): Promise<void> {
    return until(() => this.socket.destroyed);
  }
}
