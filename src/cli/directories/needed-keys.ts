import { DEFAULT_LOG } from "../../common/log-id.ts";
import { exactName } from "../../common/partition-name.ts";
import { nodeFileSystem } from "../../storage/node-file-system.ts";
import { Journals } from "../../storage/recovery/journal-scan.ts";
import { type ClusterArguments, withClient } from "../connection/cluster-client.ts";
import { askEveryLog } from "../connection/cluster-logs.ts";
import { logsIn } from "./directory-logs.ts";
import { isPath, segmentsIn, type SegmentView } from "./segment-view.ts";

export interface NeededKey {
  /** `plain` stands for records that are not encrypted. */
  readonly keyId: string;
  readonly logs: readonly string[];
}

/** The segments of each log, by the log's name. */
type Segments = Map<string, readonly Pick<SegmentView, "keyIds">[]>;

/** The keys that the records of all logs need, on a node or in a data directory. */
export async function neededKeys(
  args: ClusterArguments,
  where: string | undefined,
): Promise<readonly NeededKey[]> {
  const all = where !== undefined && isPath(where) ? await allIn(where) : await allOn(where, args);
  const needs = new Map<string, readonly string[]>();
  for (const [name, segments] of all)
    for (const keyId of new Set(segments.flatMap(({ keyIds = [] }) => keyIds)))
      needs.set(keyId, [...(needs.get(keyId) ?? []), name]);
  return [...needs].map(([keyId, logs]) => ({ keyId, logs }));
}

async function allIn(directory: string): Promise<Segments> {
  const all: Segments = new Map();
  const journals = new Journals(nodeFileSystem);
  for (const { name, path } of await logsIn(directory))
    all.set(name, await segmentsIn(path, journals));
  return all;
}

function allOn(member: string | undefined, args: ClusterArguments): Promise<Segments> {
  return withClient(args, async (client) => {
    const all: Segments = new Map();
    for (const { id, name } of await askEveryLog(args)) {
      const { admin } = id === DEFAULT_LOG.id ? client : client.log(exactName(name), { id });
      all.set(name, (await admin.segments({ member })).segments);
    }
    return all;
  });
}
