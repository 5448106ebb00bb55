import { resolve } from "node:path";
import { readTextFileSync, withHome } from "../../common/system-text-file.ts";
import { clusterFlags } from "../connection/cluster-client.ts";
import { resolveEndpoints } from "../connection/endpoints.ts";
import { argumentName, defineCommand } from "../command.ts";
import {
  changeContexts,
  type Context,
  contextNamed,
  currentContext,
  LOCAL,
  readContexts,
} from "../connection/contexts.ts";
import { invalidValue } from "../failure.ts";
import { printObject, printRows } from "../output/output.ts";

const { timeout: _, ...identityFlags } = clusterFlags;

const flags = {
  ...identityFlags,
  endpoints: {
    required: true,
    group: "Cluster:",
    describe: "Client addresses of the cluster: host:port,…",
  },
} as const;

const positionals = {
  name: { required: true, complete: names, describe: "Name of the cluster, such as prod" },
} as const;

function names(): readonly string[] {
  return [LOCAL, ...Object.keys(readContexts().contexts)];
}

export const add = defineCommand({
  details:
    "Stores the paths of your files, never their content. An existing context of that name is\n" +
    "replaced.",
  positionals,
  flags,
  examples: [
    ["context add prod --endpoints balsa1.example:7101,balsa2.example:7101", "a cluster"],
    ["context use prod", "all commands go there from now on"],
  ],
  async run({ name, writeOut, ...args }) {
    if (name === LOCAL || !/^[A-Za-z0-9][\w.-]*$/.test(name)) {
      throw invalidValue("<name>", `"${name}" cannot name a context`, "such as prod or test-2");
    }
    // Reject unusable credentials before they are stored.
    args.connection.identity(args);

    const given: ReadonlyMap<string, unknown> = new Map(Object.entries(args));
    const context: Record<string, string> = {
      endpoints: (await resolveEndpoints(args.endpoints)).join(),
    };
    for (const flag of Object.keys(flags)) {
      const path = given.get(argumentName(flag));
      if (flag === "endpoints" || typeof path !== "string") continue;
      readTextFileSync(path, { source: `--${flag}:` });
      context[flag] = resolve(withHome(path));
    }

    const { current } = await changeContexts((stored) => {
      return { ...stored, contexts: { ...stored.contexts, [name]: context } };
    });

    const next = current === name ? "" : `; \`balsa context use ${name}\` selects it`;
    await printObject(writeOut, { name, ...context }, `stored ${name}${next}`);
  },
});

export const use = defineCommand({
  details:
    "BALSA_CONTEXT wins over this choice in one terminal, --endpoints for one command.\n" +
    `\`balsa context use ${LOCAL}\` goes back to the cluster on this machine.`,
  positionals,
  examples: [
    ["context use prod", "all commands go to prod"],
    [`context use ${LOCAL}`, "to the cluster on this machine"],
  ],
  async run({ name, writeOut }) {
    const { contexts } = await changeContexts((stored) => {
      if (name !== LOCAL) contextNamed("<name>", name);
      return { ...stored, current: name === LOCAL ? undefined : name };
    });

    const context = name === LOCAL ? undefined : contexts[name];
    const where = context?.["endpoints"] ?? "the cluster on this machine";
    await printObject(writeOut, { name, ...context }, `commands go to ${name}: ${where}`);
  },
});

export const list = defineCommand({
  examples: [["context list", "the clusters that you have stored"]],
  async run({ writeOut }) {
    const current = currentContext() ?? LOCAL;
    const all: Readonly<Record<string, Context>> = { [LOCAL]: {}, ...readContexts().contexts };
    const rows = Object.entries(all).map(([name, { endpoints, ...files }]) => {
      return { name, current: name === current, endpoints, files };
    });
    await printRows(writeOut, rows, [
      { header: "", value: (row) => (row.current ? "*" : "") },
      { header: "NAME", value: (row) => row.name },
      { header: "ENDPOINTS", value: (row) => row.endpoints ?? "the cluster on this machine" },
      {
        header: "IDENTITY",
        value: ({ files }) =>
          Object.entries(files)
            .map(([flag, path]) => `${flag} ${path}`)
            .join(", ") || "-",
      },
    ]);
  },
});

export const remove = defineCommand({
  details: "Deletes what is stored of the cluster here. The cluster itself and your files stay.",
  positionals,
  examples: [["context remove prod", "forget it"]],
  async run({ name, writeOut }) {
    const before = await changeContexts(({ contexts, current }) => {
      contextNamed("<name>", name);
      const { [name]: _removed, ...others } = contexts;
      return { current: current === name ? undefined : current, contexts: others };
    });

    const removed = before.contexts[name];
    const next = before.current === name ? "; commands go to the cluster on this machine" : "";
    await printObject(writeOut, { name, ...removed }, `removed ${name}${next}`);
  },
});
