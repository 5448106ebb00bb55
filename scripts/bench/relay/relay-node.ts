/**
 * One process of the relay, which does the least that one replicated append needs. It has no
 * protobuf, no frames and no group commit.
 *
 * usage: relay-node FILE [FOLLOWER_PORT ...]; prints `ready PORT`
 */
import { constants, openSync, write, writeSync } from "node:fs";
import * as grpc from "@grpc/grpc-js";
import { GRPC_OPTIONS, openRelayStream, PASS } from "./relay-stream.ts";

/** All appends of a round fit into this many bytes, so no write has to grow the file. */
const FILE_BYTES = 1 << 20;
const ANSWER = Buffer.alloc(0);

const [path = "", ...followerPorts] = process.argv.slice(2);
const file = openSync(path, constants.O_WRONLY | constants.O_CREAT | constants.O_DSYNC);
writeSync(file, Buffer.alloc(FILE_BYTES));
const followers = await Promise.all(followerPorts.map(openRelayStream));
const majority = Math.floor((followers.length + 1) / 2) + 1;
let position = 0;

function pass(call: grpc.ServerDuplexStream<Buffer, Buffer>): void {
  call.on("data", (bytes: Buffer) => {
    let copies = 0;
    const stored = (): void => {
      if (++copies === majority) call.write(ANSWER);
    };
    write(file, bytes, 0, bytes.length, position, (error) => {
      if (error !== null) throw error;
      stored();
    });
    position += bytes.length;
    for (const follower of followers) follower.send(bytes, stored);
  });
}

const server = new grpc.Server(GRPC_OPTIONS);
server.addService({ pass: PASS }, { pass });
server.bindAsync("127.0.0.1:0", grpc.ServerCredentials.createInsecure(), (error, port) => {
  if (error !== null) throw error;
  console.log(`ready ${port}`);
});
process.on("SIGTERM", () => process.exit(0));
process.stdin.on("close", () => process.exit(0)).resume();
