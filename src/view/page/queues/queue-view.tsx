import { useEffect, useLayoutEffect, useState } from "preact/hooks";
import { DEFAULT_LOG_NAME } from "../../../common/log-id.ts";
import { isSamePartition } from "../../../common/partition-name.ts";
import {
  JOB_FILTERS,
  type JobsQuery,
  type QueueChange,
  type QueuePage,
  type QueuePlace,
  type ShownQueue,
} from "../../../common/scene/queue-page.ts";
import { type Answer, failureOf } from "../answers.ts";
import { useKeptState } from "../kept-state.ts";
import { showLog } from "../log-choice.tsx";
import { numberText } from "../overview/columns.tsx";
import { ServedSource } from "../sources.ts";
import type { Viewer } from "../viewer.ts";
import { JobTable } from "./job-table.tsx";

const REFRESH_MS = 2000;

/** Lists the unfinished jobs of one of the log's queues, with the buttons that change them. */
export function QueueView({ viewer }: { readonly viewer: Viewer }) {
  const { shown, source } = viewer;
  if (shown.source !== "live" || !(source instanceof ServedSource)) return null;
  const { log = DEFAULT_LOG_NAME, queue } = shown;
  const choose = (place: QueuePlace): void => showLog(viewer, place.log, "queues", place.id);
  return <Queues key={`${log} ${queue}`} source={source} log={log} queue={queue} choose={choose} />;
}

interface QueuesProps {
  readonly source: ServedSource;
  readonly log: string;
  readonly queue: number | undefined;
  readonly choose: (place: QueuePlace) => void;
}

/**
 * The filter and the current page of the job list. `starts` holds the first offset of each page
 * from the second up to the current one, so it is empty on the first page.
 */
interface Listing {
  readonly filter?: JobsQuery["filter"];
  readonly starts: readonly number[];
}

function Queues({ source, log, queue, choose }: QueuesProps) {
  const [listing, setListing] = useKeptState<Listing>("jobs", { starts: [] });
  const [outcome, setOutcome] = useState<Answer<string>>({});
  const [changes, setChanges] = useState(0);
  const { value: page, error } = useQueuePage(source, queue, listing, changes);

  // The button of a change stays until the list shows its effect. If the nodes are slow, the user
  // may click it again, and the second request would fail.
  const [asked] = useState(() => new Map<string, "underWay" | "done">());
  useLayoutEffect(() => {
    for (const [what, state] of asked) if (state === "done") asked.delete(what);
  }, [page]);

  const failure = error !== undefined && (
    <p role="alert" class="failure">
      {page === undefined ? "The queues cannot be listed" : "This list may be out of date"}: {error}
    </p>
  );
  if (page === undefined) return <div class="overview">{failure || "Asking the nodes …"}</div>;

  const { gap, mayChange, queues, shown } = page;
  const send = async ({ id, name }: ShownQueue, change: QueueChange): Promise<void> => {
    const what = `${change.verb} ${targetOf(change, name)}`;
    if (asked.has(what)) return;
    if (change.verb === "drop" && !confirm(`Really ${what}? A dropped job never runs again.`)) {
      return;
    }

    asked.set(what, "underWay");
    setOutcome({ value: `Asking the nodes to ${what} …` });
    try {
      await source.changeQueue({ ...change, queue: id });
      asked.set(what, "done");
      setOutcome({ value: `Done: ${what}.` });
    } catch (thrown) {
      asked.delete(what);
      setOutcome({ error: `The request to ${what} has failed: ${failureOf(thrown)}` });
    }

    setChanges((count) => count + 1);
  };

  const act = mayChange && shown ? (change: QueueChange) => void send(shown, change) : undefined;
  return (
    <div class={error === undefined ? "overview queues" : "overview queues stale"}>
      {failure}
      {gap !== undefined && (
        <p role="alert" class="failure">
          These counts cover only {log}: {gap}
        </p>
      )}
      <nav aria-label="Queue" hidden={queues.length === 1 && shown !== undefined}>
        {queues.map((one) => (
          <button
            type="button"
            key={one.name}
            aria-pressed={one.name === shown?.name}
            onClick={() => choose(one)}
          >
            {one.name}
          </button>
        ))}
      </nav>
      {shown === undefined ? (
        <p>
          The log {log} has {queues.length === 0 ? "no queues" : "no such queue"}. The overview
          lists the queues of all logs.
        </p>
      ) : (
        <>
          <Summary queue={shown} act={act} />
          <Partitions queue={shown} log={log} choose={choose} />
          <div class="job-tools">
            <Pages listing={listing} next={shown.moreJobsFrom} list={setListing} />
            <p role="status" class={outcome.error === undefined ? "quiet" : "failure"}>
              {outcome.error ?? outcome.value}
            </p>
          </div>
          {shown.jobs.length > 0 && <JobTable jobs={shown.jobs} act={act} />}
          <p class="quiet">{remarkOn(shown, listing)}</p>
        </>
      )}
    </div>
  );
}

function remarkOn({ jobs, unread }: ShownQueue, { filter }: Listing): string {
  const none = jobs.length === 0 ? `No ${filter ?? "open"} job is on this page. ` : "";
  if (unread === 0) return none;
  const count = unread === 1 ? "1 job is" : `${numberText(unread)} jobs are`;
  return `${none}${count} unread. The queue opens a job when a worker has room for it.`;
}

function targetOf(change: QueueChange, name: string): string {
  if (!("jobs" in change)) return `the queue ${name}`;
  return `${change.jobs === "parked" ? "all parked jobs" : `job ${change.jobs}`} of ${name}`;
}

/**
 * Polls the server for a page of jobs. After a failure, it returns the error together with the page
 * that was last loaded.
 * @param changes counts the user's changes, after each of which the page is loaded at once
 */
function useQueuePage(
  source: ServedSource,
  queue: number | undefined,
  listing: Listing,
  changes: number,
): Answer<QueuePage> {
  const [answer, setAnswer] = useState<Answer<QueuePage>>({});
  // If the user has chosen no queue, the id of the first queue shown is remembered, so that a later
  // poll does not switch to another queue.
  const [first, setFirst] = useState<number>();
  const id = queue ?? first;

  useEffect(() => {
    let isWanted = true;
    let timer: ReturnType<typeof setTimeout> | undefined;

    const ask = async (): Promise<void> => {
      try {
        const value = await source.queues({
          queue: id,
          filter: listing.filter,
          from: listing.starts.at(-1),
        });
        if (!isWanted) return;
        setAnswer({ value });
        if (id === undefined) setFirst(value.shown?.id);
      } catch (thrown) {
        if (isWanted) setAnswer(({ value }) => ({ value, error: failureOf(thrown) }));
      }
    };

    const refresh = async (): Promise<void> => {
      if (!document.hidden) await ask();
      if (isWanted) timer = setTimeout(() => void refresh(), REFRESH_MS);
    };

    void refresh();
    return () => {
      isWanted = false;
      clearTimeout(timer);
    };
  }, [source, id, listing, changes]);

  return answer;
}

interface SummaryProps {
  readonly queue: ShownQueue;
  /** Performs the action of a button. Undefined if the page is read-only. */
  readonly act: ((change: QueueChange) => void) | undefined;
}

function Summary({ queue, act }: SummaryProps) {
  const { deadLetters, finished, isPaused, lag, parked, running, waiting, workers } = queue;
  const counts = {
    unfinished: lag,
    unread: queue.unread,
    running,
    waiting,
    parked,
    finished,
    "dead letters": deadLetters,
    workers,
  };
  const paused = queue.partitions.filter((one) => one.isPaused).length;
  const where = isPaused ? "" : ` in ${paused} of ${queue.partitions.length} partitions`;

  return (
    <>
      <header>
        <h2>Queue {queue.name}</h2>
        {(isPaused || paused > 0) && <span class="verdict warning">paused{where}</span>}
        {queue.isStopped && <span class="verdict critical">stopped; the overview says why</span>}
        {queue.isUnconfirmed && <span class="verdict unknown">no majority confirms this</span>}
        <span class="gap" />
        {act === undefined ? (
          <span class="quiet">
            This web UI is read-only. With <code>balsa view --manage-queues</code> it can retry,
            drop and pause.
          </span>
        ) : (
          <nav aria-label="Actions">
            <button type="button" onClick={() => act({ verb: isPaused ? "resume" : "pause" })}>
              {isPaused ? "Resume queue" : "Pause queue"}
            </button>
            {!isPaused && paused > 0 && (
              <button type="button" onClick={() => act({ verb: "resume" })}>
                Resume queue
              </button>
            )}
            <button
              type="button"
              disabled={parked === 0}
              onClick={() => act({ verb: "retry", jobs: "parked" })}
            >
              Retry all parked
            </button>
            <button
              type="button"
              disabled={parked === 0}
              onClick={() => act({ verb: "drop", jobs: "parked" })}
            >
              Drop all parked
            </button>
          </nav>
        )}
      </header>
      <p class="counts">
        {Object.entries(counts).map(([name, count]) => (
          <span key={name}>
            <span class="quiet">{name}</span> {count === undefined ? "-" : numberText(count)}
          </span>
        ))}
      </p>
    </>
  );
}

type PartitionsProps = Pick<QueuesProps, "choose" | "log"> & { readonly queue: ShownQueue };

/** Chooses the partition whose jobs are listed. */
function Partitions({ queue, log, choose }: PartitionsProps) {
  return (
    <nav aria-label="Partition" hidden={queue.partitions.length < 2}>
      {queue.partitions.map((one) => (
        <button
          type="button"
          key={`${one.log} ${one.id}`}
          aria-pressed={one.id === queue.id && isSamePartition(one.log, log)}
          onClick={() => choose(one)}
        >
          partition {one.partition}: {numberText(one.lag)} unfinished
        </button>
      ))}
    </nav>
  );
}

interface PagesProps {
  readonly listing: Listing;
  readonly next: number | undefined;
  readonly list: (listing: Listing) => void;
}

function Pages({ listing: { filter, starts }, next = 0, list }: PagesProps) {
  return (
    <nav aria-label="Jobs">
      {[undefined, ...JOB_FILTERS].map((one) => (
        <button
          type="button"
          key={one ?? "all"}
          aria-pressed={one === filter}
          onClick={() => list({ filter: one, starts: [] })}
        >
          {one ?? "all"}
        </button>
      ))}
      <span class="gap" />
      <span class="pages">
        <button
          type="button"
          data-steps
          disabled={starts.length === 0}
          onClick={() => list({ filter, starts: starts.slice(0, -1) })}
        >
          Previous
        </button>{" "}
        page {starts.length + 1}{" "}
        <button
          type="button"
          data-steps
          disabled={next <= (starts.at(-1) ?? 0)}
          onClick={() => list({ filter, starts: [...starts, next] })}
        >
          Next
        </button>
      </span>
    </nav>
  );
}
