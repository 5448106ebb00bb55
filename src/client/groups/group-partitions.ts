import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { logSuffix, messageAbout, nameInCommand } from "../../common/log-hints.ts";
import { confirmedNames } from "../admin/names.ts";
import { type CallOptions, type ClientContext, logIdOf } from "../connection/calls.ts";
import { placeOfPosition, type PositionPlace } from "../topics/positions-of-source.ts";
import { Topic } from "../topics/topic.ts";

/** One partition that a group reads, and the place of its position. */
export interface GroupPartition extends PositionPlace {
  /** Its index among the partitions that the group reads, so 0 for a source such as `orders@2`. */
  readonly index: number;
  readonly source: ClientContext;
  /** The group's log, as the program has named it. */
  readonly own: ClientContext;
}

/** The partitions that a group reads, by their index in {@link topic}. */
export class GroupPartitions {
  readonly topic: Topic;
  readonly name: string;
  /** Whether the group reads another log than the one that stores its position. */
  readonly hasSource: boolean;
  readonly #own: ClientContext;
  readonly #readsOwnLog: boolean;
  /** The positions in another log that were looked up so far. */
  readonly #places = new Map<number, PositionPlace>();

  /** @throws LogError INVALID_ARGUMENT */
  constructor(own: ClientContext, name: string, sourceName: string | undefined) {
    const source = sourceName === undefined ? own : own.forLog(sourceName);
    this.#readsOwnLog = source.binding.givenName === own.binding.givenName;
    this.topic = Topic.of(this.#readsOwnLog ? own : source);
    this.name = name;
    this.hasSource = source.binding.key !== own.binding.key;
    this.#own = own;
  }

  get first(): GroupPartition {
    return { home: this.#own, name: this.name, index: 0, source: this.sourceAt(0), own: this.#own };
  }

  /** A restore keeps the id of a log, but gives its offsets to other records, in a new cluster. */
  get logId(): string | undefined {
    const { clusterId, id } = this.sourceAt(0).binding;
    if (clusterId === undefined || id === undefined) return undefined;
    return `${clusterId}/${id || DEFAULT_LOG_NAME}`;
  }

  /** @param text what the group does in this partition, such as "waits" */
  warn(partition: number, text: string): void {
    const { binding, mistakes } = this.topic.known[partition] ?? this.sourceAt(0);
    const group = `the group ${JSON.stringify(this.name)}`;
    mistakes?.notify(messageAbout(binding.name, `${group} ${text}`));
  }

  sourceAt(index: number): ClientContext {
    return this.topic.known[index] as ClientContext;
  }

  async at(index: number, signal: AbortSignal): Promise<GroupPartition> {
    const source = this.sourceAt(index);
    const read = { index, source, own: this.#own };
    if (this.#readsOwnLog) return { home: source, name: this.name, ...read };

    const has = async (...query: Parameters<typeof positionIn>) =>
      (await positionIn(...query)) !== undefined;
    const place =
      this.#places.get(index) ??
      (await placeOfPosition(this.#own, this.name, source, index, has, { signal }));
    return { ...this.#places.getOrInsert(index, place), ...read };
  }

  /** Returns the position that the log has for a partition, if any. */
  async storedPosition(index: number, signal: AbortSignal): Promise<number | undefined> {
    const { home, name } = await this.at(index, signal);
    return positionIn(home, name, { signal });
  }
}

/** Returns the id by which a request names the source. It is undefined for the group's own log. */
export async function sourceIdOf(
  { home, source }: GroupPartition,
  signal: AbortSignal,
): Promise<string | undefined> {
  return source.binding.key === home.binding.key ? undefined : logIdOf(source, { signal });
}

/** Returns the command that a hint advises to move the group in this one partition. */
export function seekCommand({ home, name, source }: GroupPartition, to: number | "start"): string {
  // The bare name of a group would mean all partitions of its source.
  const isFirstOfSource = source.binding.key !== home.binding.key && source.binding.partitions > 1;
  const position = nameInCommand(isFirstOfSource ? `${name}@0` : name);
  // The default log is named too, or the tail would add the name of the group's source.
  return `\`balsa group seek ${position} --to ${to}${logSuffix(home.binding.name)}\``;
}

async function positionIn(
  home: ClientContext,
  group: string,
  options: CallOptions,
): Promise<number | undefined> {
  const { names } = await confirmedNames(home, options);
  return names.find(({ kind, name }) => kind === "group" && name === group)?.next;
}
