import type { NodeId } from "../../common/brand.ts";
import type { LogDescriptor } from "../../statemachine/catalogue.ts";
import { settingsFields } from "../../statemachine/settings.ts";
import type { LogFounding } from "../../storage/named-directories.ts";

/** What the identity in the directory of this log says. */
export function foundingOf(log: LogDescriptor, clusterId: string): LogFounding {
  const { id, name, preferred, settings, voters, clusterVersion, firstChain } = log;
  return {
    log: { id, name, preferred, settings: settingsFields(settings) },
    cluster: { clusterId, voters, formed: true, initialVersion: clusterVersion, firstChain },
  };
}

/** The voters take turns in leading logs. A single one needs no preference. */
export function leaderInTurn(turn: number, voters: LogDescriptor["voters"]): readonly NodeId[] {
  const names = voters.map(({ nodeId }) => nodeId).sort();
  return names.length === 1 ? [] : names.filter((_, at) => at === turn % names.length);
}
