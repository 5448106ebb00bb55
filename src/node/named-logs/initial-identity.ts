import type { NodeId } from "../../common/brand.ts";
import { cipherOf } from "../../common/log-id.ts";
import { storedName } from "../../common/stored-name.ts";
import type { LogDescriptor } from "../../statemachine/catalogue.ts";
import { settingsFields } from "../../statemachine/settings.ts";
import type { InitialIdentity } from "../../storage/named-directories.ts";
import { roundRobinVoter } from "./preferred-leaders.ts";

/** Returns the founding data that is stored in the identity file of the log's directory. */
export function initialIdentityOf(log: LogDescriptor, clusterId: string): InitialIdentity {
  const { id, name, preferred, settings, voters, clusterVersion, firstChain, origin } = log;
  const copied = { ...cipherOf(log), ...(origin && { originIndex: origin.lastIndex }) };
  return {
    log: { id, name: storedName(name), preferred, settings: settingsFields(settings), ...copied },
    cluster: { clusterId, voters, formed: true, initialVersion: clusterVersion, firstChain },
  };
}

/** Returns the preferred leader of a new log. The voters take this role in turn. */
export function roundRobinLeader(turn: number, voters: LogDescriptor["voters"]): readonly NodeId[] {
  return roundRobinVoter(
    turn,
    voters.map(({ nodeId }) => nodeId),
  );
}
