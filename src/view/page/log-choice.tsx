import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { isSamePartition } from "../../common/partition-name.ts";
import type { LogSummary } from "../../common/scene/scene.ts";
import { addressOf, type WideViewName } from "./address.ts";
import type { Viewer } from "./viewer.ts";

/** The menu of the cluster's logs and their leaders. It is hidden if there is only one log. */
export function LogChoice({ viewer }: { readonly viewer: Viewer }) {
  const { shown, source } = viewer;
  const logs = source?.logs ?? [];
  if (shown.source !== "live" && shown.source !== "recording") return null;
  if (logs.length < 2 && shown.log === undefined) return null;

  const isLive = shown.source === "live";
  const { log: chosen = DEFAULT_LOG_NAME } = shown;
  // An address may have the bare name of a topic, or be from before an extension.
  const isChosen = ({ name }: LogSummary): boolean => isSamePartition(name, chosen);

  // The overview is about all logs, so it would not show that another one was chosen.
  const show = (name: string): void =>
    isLive
      ? showLog(viewer, name, shown.view === "overview" ? undefined : shown.view)
      : viewer.go(addressOf({ source: "recording", log: name, atMs: undefined }, viewer.nowMs));

  return (
    <label class="log-choice">
      Log{" "}
      <select onChange={({ currentTarget }) => show(currentTarget.value)}>
        {!logs.some(isChosen) && <option selected>{chosen}</option>}
        {logs.map((log) => (
          <option key={log.name} value={log.name} selected={isChosen(log)}>
            {shortened(log.name)}
            {isLive && `: ${stateOf(log)}`}
          </option>
        ))}
      </select>
    </label>
  );
}

/**
 * Cuts out the middle of a long name so that the menu fits. The end is kept, because it has the
 * partition number.
 */
function shortened(name: string): string {
  return name.length > 100 ? `${name.slice(0, 50)}…${name.slice(-49)}` : name;
}

function stateOf({ leader, corruption }: LogSummary): string {
  if (corruption === "stopsLog") return "corrupt, stopped";
  const leads = leader === undefined ? "no leader" : `${leader} leads`;
  return corruption === undefined ? leads : `corrupt, ${leads}`;
}

/** Goes to a log of the running cluster: to a view of it, or to the picture of its nodes. */
export function showLog(
  viewer: Viewer,
  name: string,
  view: WideViewName | undefined,
  queue?: number,
): void {
  const log = name === DEFAULT_LOG_NAME ? undefined : name;
  viewer.go(addressOf({ source: "live", log, view, queue, atMs: undefined }, undefined));
}
