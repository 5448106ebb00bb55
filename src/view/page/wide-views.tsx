import type { FunctionComponent } from "preact";
import type { WideViewName } from "./address.ts";
import { DiskPlayer } from "./drawings/disk-player.tsx";
import { mayHaveQueues, OverviewSign, OverviewView } from "./overview/overview.tsx";
import { Part } from "./panel.tsx";
import { QueueView } from "./queues/queue-view.tsx";
import { RecordReader } from "./records/record-reader.tsx";
import type { Viewer } from "./viewer.ts";

interface Props {
  readonly viewer: Viewer;
}

/** A view that takes the whole width of the page, in place of the picture of the nodes. */
interface View {
  readonly name: WideViewName;
  readonly title: string;
  /** Whether the source of the page has what the view shows. */
  readonly isOffered: (viewer: Viewer) => boolean;
  /** It is mounted only while the view is open. */
  readonly Content: FunctionComponent<Props>;
  /** It stands behind the title in the button of the view. */
  readonly Sign?: FunctionComponent<Props>;
}

const VIEWS: readonly View[] = [
  {
    name: "overview",
    title: "Overview",
    isOffered: ({ shown }) => shown.source === "live",
    Content: OverviewView,
    Sign: OverviewSign,
  },
  {
    name: "records",
    title: "Read records",
    // In a simulation the view opens from the table of records, so a student has one button less.
    isOffered: ({ shown }) =>
      shown.source === "live" || (shown.view === "records" && shown.source !== "recording"),
    Content: RecordReader,
  },
  {
    name: "queues",
    title: "Queues",
    // The button is hidden if the cluster has no queues, to leave more room for the headline.
    isOffered: ({ shown }) =>
      shown.source === "live" && (shown.view === "queues" || mayHaveQueues()),
    Content: QueueView,
  },
];

/** The only view for a run of the log lab, which records a student's files and has no nodes. */
const DISK = { name: "disk", title: "The files of your log", Content: DiskPlayer } as const;

/** Returns the view that is open, or undefined while the page shows the picture of the nodes. */
export function wideViewOf(viewer: Viewer): View | typeof DISK | undefined {
  if (viewer.head?.disk !== undefined) return DISK;
  return VIEWS.find(({ name, isOffered }) => name === viewer.shown.view && isOffered(viewer));
}

export function WideView({ viewer }: Props) {
  const view = wideViewOf(viewer);
  if (view === undefined) return null;
  return (
    <main class="wide" key={view.name} aria-label={view.title}>
      <Part name="this view">
        <view.Content viewer={viewer} />
      </Part>
    </main>
  );
}

/** The buttons that switch between the picture of the nodes and the other views. */
export function ViewChoice({ viewer }: Props) {
  const offered = VIEWS.filter(({ isOffered }) => isOffered(viewer));
  if (offered.length === 0) return null;

  const open = wideViewOf(viewer)?.name;
  return (
    <nav aria-label="View">
      {[{ name: undefined, title: "Nodes", Sign: undefined }, ...offered].map(
        ({ name, title, Sign }) => (
          <button
            type="button"
            key={title}
            aria-pressed={name === open}
            onClick={() => viewer.showView(name)}
          >
            {title}
            {Sign !== undefined && <Sign viewer={viewer} />}
          </button>
        ),
      )}
    </nav>
  );
}
