import type { NodeId } from "../../common/brand.ts";
import type { LogDescriptor } from "../../statemachine/catalogue.ts";
import { settingsFields } from "../../statemachine/settings.ts";
import type { LogFounding } from "../../storage/named-directories.ts";
import { voterInTurn } from "./preferred-leaders.ts";

/** Returns the founding data that is stored in the identity file of the log's directory. */
export function foundingOf(log: LogDescriptor, clusterId: string): LogFounding {
  const { id, name, preferred, settings, voters, clusterVersion, firstChain } = log;
  return {
    log: { id, name, preferred, settings: settingsFields(settings) },
    cluster: { clusterId, voters, formed: true, initialVersion: clusterVersion, firstChain },
  };
}

/** Returns the preferred leader of a new log. The voters take this role in turn. */
export function leaderInTurn(turn: number, voters: LogDescriptor["voters"]): readonly NodeId[] {
  return voterInTurn(
    turn,
    voters.map(({ nodeId }) => nodeId),
  );
}
