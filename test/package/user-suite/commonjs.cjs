// A user's test that loads Balsa as a CommonJS program does.
const { LogError } = require("balsa");
const { createNode } = require("balsa/node");
const { createTestCluster } = require("balsa/testing");

test("all parts of Balsa can be required, and share their classes", async () => {
  const cluster = await createTestCluster(1, { seed: 1 });
  const client = await cluster.connect();
  await client.logs.create("orders");
  await expect(client.logs.create("orders")).rejects.toBeInstanceOf(LogError);
  expect(createNode).toBeDefined();
});
