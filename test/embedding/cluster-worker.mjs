// A web service that runs a node in each worker. The third worker has the directory of the first.
import cluster from "node:cluster";
import { once } from "node:events";
import { join } from "node:path";

if (cluster.isPrimary) {
  const answers = [];
  const workers = [];
  for (const name of ["a", "b", "a"]) {
    const worker = cluster.fork({ DATA: join(process.argv[2], name) });
    workers.push(worker);
    const [answer] = await once(worker, "message");
    answers.push(answer);
  }

  for (const worker of workers) worker.process.kill("SIGKILL");
  console.log(JSON.stringify(answers));
} else {
  process.send(await serve().catch(({ message }) => ({ message })));
}

async function serve() {
  const { connect } = await import("balsa");
  const { createNode } = await import("balsa/node");
  const { endpoint } = await createNode({
    settings: { "data-dir": process.env.DATA, "listen-client": "127.0.0.1:0" },
    stateMachine: { apply() {}, snapshot: () => new Uint8Array(), restore() {} },
  });

  const client = await connect(endpoint);
  const { offset } = await client.producer().append("hello");
  return { endpoint, offset };
}
