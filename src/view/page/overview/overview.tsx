import { useEffect, useMemo, useState } from "preact/hooks";
import type { Overview, Problem, QueueRow, Row } from "../../../common/scene/overview.ts";
import { showLog } from "../log-choice.tsx";
import { withCode } from "../panel.tsx";
import type { Viewer } from "../viewer.ts";
import { groupColumns, logColumns, NODE_COLUMNS, queueColumns } from "./columns.tsx";
import { OverviewFeed, problemCount } from "./feed.ts";
import { Table, useFirst, Verdict } from "./table.tsx";
import { type Joined, joinedGroups, joinedLogs, joinedQueues } from "./topic-rows.ts";

interface Props {
  readonly viewer: Viewer;
}

/** More would push the tables out of sight. */
const FIRST_PROBLEMS = 5;
const FIRST_LOGS = 25;
const FIRST_ROWS = 8;
const LOOK_EVERY_MS = 200;

const overviewFeed = new OverviewFeed();

/**
 * Whether the cluster may have job queues. It is true if there are some, or if that is unknown
 * because the overview or its metrics could not be fetched.
 */
export function mayHaveQueues(): boolean {
  const { overview, error } = overviewFeed;
  if (overview === undefined) return error !== undefined;
  return overview.queues.length > 0 || overview.withoutMetrics !== undefined;
}

/** Shows the problems that `balsa check` finds, and then all logs, nodes, groups and queues. */
export function OverviewView({ viewer }: Props) {
  const { overview, error, isStale, seenMs } = overviewFeed;
  const [filter, setFilter] = useState("");
  // The page is drawn for every frame, but these tables change only every few seconds.
  const tables = useMemo(
    () => overview && <Tables viewer={viewer} overview={overview} filter={filter} />,
    [viewer, overview, filter],
  );

  if (overview === undefined) {
    return (
      <p class={error === undefined ? "overview" : "overview failure"} role="status">
        {error === undefined ? "Asking the nodes …" : `The cluster cannot be checked: ${error}`}
      </p>
    );
  }

  const time = new Date(seenMs).toTimeString().slice(0, 8);
  return (
    <div class={isStale ? "overview stale" : "overview"}>
      {isStale && (
        <p role="alert" class="failure">
          This is the state of {time}, which may be out of date:{" "}
          {error ?? "no newer answer has come"}
        </p>
      )}
      <header>
        <h2>{summaryOf(overview)}</h2>
        <span class="quiet">
          <code>balsa check</code> at {time}
        </span>
        <span class="gap" />
        <label class="field">
          Filter{" "}
          <input
            type="search"
            placeholder="part of a name"
            value={filter}
            onInput={({ currentTarget }) => setFilter(currentTarget.value)}
          />
        </label>
      </header>
      {tables}
    </div>
  );
}

function summaryOf(overview: Overview): string {
  if (problemCount(overview) > 0) return problemsText(problemCount(overview));
  return overview.problems.length > 0 ? "Not everything could be checked" : "All is well";
}

function problemsText(count: number): string {
  return count === 1 ? "1 problem" : `${count} problems`;
}

/** The sign in the button of the overview. It is there only while something is wrong. */
export function OverviewSign({ viewer }: Props) {
  // The button is there as long as the page shows running nodes, whichever view is open.
  useEffect(() => {
    const timer = setInterval(() => document.hidden || overviewFeed.look(viewer), LOOK_EVERY_MS);
    return () => clearInterval(timer);
  }, [viewer]);

  const { overview, error } = overviewFeed;
  if (error !== undefined) return <span class="verdict sign unknown"> not checked</span>;

  const count = problemCount(overview);
  const [worst] = overview?.problems ?? [];
  if (count === 0 || worst === undefined) return null;
  return (
    <span class={`verdict sign ${worst.level}`} title={worst.what}>
      {" "}
      {problemsText(count)}
    </span>
  );
}

interface TablesProps extends Props {
  readonly overview: Overview;
  readonly filter: string;
}

function Tables({ viewer, overview, filter }: TablesProps) {
  const { problems, nodes, withoutMetrics } = overview;
  const groups = joinedGroups(overview.groups);
  const queues = joinedQueues(overview.queues);
  const logs = joinedLogs(overview.logs, [...groups, ...queues]);

  const show = (name: string): void => showLog(viewer, name, undefined);
  const showJobs = ({ id, log }: QueueRow): void => showLog(viewer, log, "queues", id);

  const part = filter.trim().toLowerCase();
  const matching = <R extends Row & { readonly log?: string }>(joined: readonly Joined<R>[]) => {
    // A filter with `@`, as in `orders@1`, asks for single partitions.
    const rows = part.includes("@") ? joined.flatMap((row) => row.partitions ?? [row]) : joined;
    return {
      rows: rows.filter(({ name, log = "" }) => `${name}\n${log}`.toLowerCase().includes(part)),
      total: rows.length,
    };
  };

  const none = withoutMetrics === undefined ? "There are none." : `Not known: ${withoutMetrics}`;
  const small = { first: FIRST_ROWS, none };

  return (
    <>
      <Problems problems={problems} />
      <div class="tables">
        <Table
          title="Logs"
          {...matching(logs)}
          columns={logColumns(show)}
          first={FIRST_LOGS}
          none={none}
        />
        <div>
          <Table
            title="Nodes"
            rows={nodes}
            total={nodes.length}
            columns={NODE_COLUMNS}
            {...small}
          />
          <Table title="Groups" {...matching(groups)} columns={groupColumns(show)} {...small} />
          <Table
            title="Queues"
            {...matching(queues)}
            columns={queueColumns(show, showJobs)}
            {...small}
          />
        </div>
      </div>
    </>
  );
}

/** The lines of one check that have the same advice, as when three nodes have one corrupt entry. */
type Alike = readonly [Problem, ...Problem[]];

function Problems({ problems }: { readonly problems: readonly Problem[] }) {
  const alike = new Map<string, Alike>();
  for (const problem of problems) {
    const key = JSON.stringify([problem.level, problem.name, problem.fix]);
    const before = alike.get(key);
    alike.set(key, before === undefined ? [problem] : [...before, problem]);
  }

  const [shown, more] = useFirst([...alike], FIRST_PROBLEMS, "kinds of problems");
  if (problems.length === 0) return null;

  return (
    <section aria-label="Problems">
      <ul class="problems">
        {shown.map(([key, all]) => (
          <li key={key}>
            <Verdict level={all[0].level} />
            <span class="quiet">{all[0].name}</span>
            <div>
              {all.map(({ what }) => (
                <p key={what}>{what}</p>
              ))}
              {all[0].fix !== "" && <p class="quiet">To do: {withCode(all[0].fix)}</p>}
            </div>
          </li>
        ))}
      </ul>
      {more}
    </section>
  );
}
