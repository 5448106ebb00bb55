import { readFileSync } from "node:fs";
import { Agent, type IncomingMessage, request } from "node:http";
import { Agent as TlsAgent } from "node:https";
import { text } from "node:stream/consumers";
import { createSecureContext } from "node:tls";
import type { PeerTarget } from "../peers/systems.ts";
import { whenReady } from "../peers/when-ready.ts";

const RECORD = "a".repeat(100);
const ETCD_PUT = JSON.stringify({ key: btoa("key"), value: btoa(RECORD) });

/** Appends to the leader of Balsa, or puts through the JSON gateway of etcd's leader. */
export interface HttpAppender {
  /** Sends the request again at once after a 429, and rejects after any other error. */
  readonly append: () => Promise<void>;
  /** Returns the number of answers with the status 429 so far. */
  readonly refusals: () => number;
}

interface Answer {
  readonly status: number | undefined;
  readonly body: string;
}

/** Returns an agent that keeps its connections, and resumes no TLS sessions. */
function agentFor({ tls }: PeerTarget): Agent {
  if (tls === undefined) return new Agent({ keepAlive: true });

  const [ca, cert, key] = [tls.ca, tls.cert, tls.key].map((path) => readFileSync(path));
  const secureContext = createSecureContext({ ca, cert, key });
  return new TlsAgent({ keepAlive: true, maxCachedSessions: 0, secureContext });
}

/** Sends a POST if there is a body, and otherwise a GET. */
async function send(agent: Agent, url: string, body?: string): Promise<Answer> {
  const method = body === undefined ? "GET" : "POST";
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request(url, { method, agent }, resolve).on("error", reject).end(body);
  });
  return { status: response.statusCode, body: await text(response) };
}

async function isEtcdLeader(agent: Agent, origin: string): Promise<boolean> {
  const { body } = await send(agent, `${origin}/v3/maintenance/status`, "{}");
  const status = JSON.parse(body) as { leader?: string; header: { member_id: string } };
  return status.leader === status.header.member_id;
}

async function isBalsaLeader(agent: Agent, origin: string): Promise<boolean> {
  const { body } = await send(agent, `${origin}/metrics`);
  return /^balsa_raft_is_leader\S* 1$/m.test(body);
}

export async function openHttpAppender(target: PeerTarget): Promise<HttpAppender> {
  const agent = agentFor(target);
  const isEtcd = target.client === "etcd";
  const [path, record] = isEtcd ? ["/v3/kv/put", ETCD_PUT] : ["/records?key=key", RECORD];
  const isLeader = isEtcd ? isEtcdLeader : isBalsaLeader;

  const url = await whenReady(async () => {
    for (const address of target.addresses) {
      const origin = `${target.tls === undefined ? "http" : "https"}://${address}`;
      // The followers of both systems take appends too, and pass them on.
      if (!(await isLeader(agent, origin))) continue;
      if ((await send(agent, origin + path, record)).status === 200) return origin + path;
    }
    throw new Error(`no node of ${target.client} takes an append over HTTP`);
  });

  let refusals = 0;
  const append = async (): Promise<void> => {
    for (; ; refusals++) {
      const { status, body } = await send(agent, url, record);
      if (status === 200) return;
      if (status !== 429) throw new Error(`${url} answered ${status}: ${body}`);
    }
  };
  return { append, refusals: () => refusals };
}
