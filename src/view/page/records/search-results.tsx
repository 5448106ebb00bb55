import { useMemo } from "preact/hooks";
import type { Query, WholeRecord } from "../../../common/scene/scene.ts";
import { visible } from "../../value-formats.ts";
import { Pending } from "../panel.tsx";
import { RecordList } from "./record-list.tsx";
import type { Search } from "./search.ts";

interface Props {
  readonly search: Search;
  /** The largest high watermark among the nodes. */
  readonly end: number;
  readonly close: () => void;
  readonly load: (offset: number) => Promise<WholeRecord>;
}

/** Shows the records that a search has found, and the search's progress. */
export function Results({ search, end, close, load }: Props) {
  const { query, step, wanted, searched, records: found, isDone, isRunning, error } = search;
  const newest = search.isNewestFirst ? undefined : step?.newest;
  const isAhead = newest !== undefined && newest.offset >= (searched?.to ?? 0);
  const records = useMemo(
    () => (isAhead ? [...found, newest] : found),
    [found, isAhead, newest?.offset],
  );

  const share =
    wanted && searched && (searched.to - searched.from) / Math.max(1, wanted.to - wanted.from);
  return (
    <>
      <nav aria-label="Search">
        <button type="button" onClick={close}>
          All records
        </button>
        {!isDone && (
          <button type="button" onClick={() => (isRunning ? search.stop() : void search.run())}>
            {isRunning ? "Stop" : "Continue"}
          </button>
        )}
        {!isDone && <progress aria-label="The part that is searched" value={share ?? 0} />}
        <span role="status">
          <Count count={records.length} isDone={isDone} query={query} />{" "}
          <span class="quiet">
            {remarksOn(search, end).join(" ")}
            {isAhead && " The last row is the key's newest record."}
          </span>
        </span>
        {error !== undefined && <Pending answer={{ error }} />}
      </nav>
      <div class="rows">
        {records.length > 0 && <RecordList records={records} marked={query.text} load={load} />}
      </div>
    </>
  );
}

interface CountProps {
  readonly count: number;
  readonly isDone: boolean;
  readonly query: Query;
}

function Count({ count, isDone, query: { key, text } }: CountProps) {
  const records = count === 1 ? "1 record" : `${count || "No"} records`;
  const subject = isDone ? records : `So far, ${records.toLowerCase()}`;
  if ((key ?? text) === undefined) return <>{subject}.</>;

  const named = (what: string, value: string | undefined) =>
    value !== undefined && (
      <>
        the {what} <code>{visible(value)}</code>
      </>
    );
  return (
    <>
      {subject} {count === 1 ? "has" : "have"} {named("key", key)}
      {key !== undefined && text !== undefined && " and "}
      {named("text", text)}.
    </>
  );
}

/** Says which offsets were searched, and why others were not. */
function remarksOn(
  { query, step, wanted, searched, missed, isDone }: Search,
  end: number,
): string[] {
  if (step === undefined || wanted === undefined || searched === undefined) return [];

  const remarks: string[] = [];
  if (wanted.from === wanted.to) remarks.push(`${query.node} has no records in that range.`);
  if (searched.to > searched.from) {
    remarks.push(`Searched on ${query.node}: offsets ${searched.from} to ${searched.to - 1}.`);
  }
  if (isDone && (query.to ?? query.toTime) === undefined && end > wanted.to) {
    remarks.push(`The offsets from ${wanted.to} on were not searched.`);
  }
  if (wanted.from > (query.from ?? 0) && wanted.from <= step.logStartOffset) {
    remarks.push("Earlier records were deleted.");
  }
  if (missed > 0) remarks.push(`${missed} offsets were deleted before the search reached them.`);
  return remarks;
}
