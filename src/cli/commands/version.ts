import yargs from "yargs";
import { FRAME_VERSION } from "../../common/frame.ts";
import { defineCommand } from "../command.ts";
import { printObject } from "../output/output.ts";
import { packageVersion } from "../../server/package-files.ts";

export const version = defineCommand({
  examples: [
    ["version", "for people"],
    ["version --json", "for scripts"],
  ],
  async run({ writeOut }) {
    const versions = {
      version: packageVersion(),
      frameFormat: FRAME_VERSION,
      protocols: ["balsa.log.v1", "balsa.raft.v1"],
      node: process.version,
    };
    const text =
      `balsa ${versions.version}\n` +
      `frame format ${versions.frameFormat}\n` +
      `protocols    ${versions.protocols.join(", ")}\n` +
      `node         ${versions.node}`;
    await printObject(writeOut, versions, writeOut === "simple" ? versions.version : text);
  },
});

export const completion = defineCommand({
  examples: [["completion >> ~/.bashrc", "for every new shell"]],
  async run() {
    yargs([]).scriptName("balsa").completion().showCompletionScript();
  },
});
