import { cipherOf, type LogId, type NamedLog } from "../../common/log-id.ts";
import { exactName, type PartitionName } from "../../common/partition-name.ts";
import { withPartitionNames } from "../../common/stored-name.ts";
import { byCreation } from "../../common/topics.ts";
import { type Catalogue, findLog, hasDeleted } from "../../statemachine/catalogue.ts";

/** A log with the name that its directory gives. */
type FoundLog = Omit<NamedLog, "name"> & { readonly name: string };

interface Names {
  readonly catalogue: Catalogue;
  readonly byId: ReadonlyMap<LogId, PartitionName>;
  readonly ids: ReadonlyMap<PartitionName, LogId>;
}

/**
 * Knows the present names of a node's named logs. They follow the catalogue, because an extension
 * renames partition 0, and a rescue may rename a topic. After a start the catalogue lacks its
 * newest logs for a while, so those on this disk count too.
 */
export class LogNames {
  readonly #catalogue: () => Catalogue;
  readonly #local = new Map<LogId, FoundLog>();
  #cached: Names | undefined;

  constructor(catalogue: () => Catalogue) {
    this.#catalogue = catalogue;
  }

  /** Adds a log of this disk. The result always has the present name, or the last one. */
  add(log: FoundLog): NamedLog {
    const { id } = log;
    this.#local.set(id, log);
    this.#cached = undefined;

    let last = withPartitionNames([log], this.#catalogue().logs)[0]?.name as PartitionName;
    const now = (): PartitionName => (last = this.#names.byId.get(id) ?? last);
    return {
      id,
      ...cipherOf(log),
      get name() {
        return now();
      },
    };
  }

  remove(id: LogId): void {
    this.#local.delete(id);
    this.#cached = undefined;
  }

  /** If several logs have had this name, it returns the newest. */
  idOf(name: PartitionName): LogId | undefined {
    return this.#names.ids.get(exactName(name));
  }

  get #names(): Names {
    const catalogue = this.#catalogue();
    if (this.#cached?.catalogue === catalogue) return this.#cached;

    // A rescue adds the id to a name. The catalogue may be from before or after that.
    const isOwnNewer = ({ id, name }: FoundLog): boolean =>
      findLog(catalogue.logs, id) === undefined
        ? !hasDeleted(catalogue, id)
        : name.endsWith(`.${id}`);
    const own = [...this.#local.values()].filter(isOwnNewer).sort(byCreation);
    const all = withPartitionNames<FoundLog>([...catalogue.logs, ...own]);

    const byId = new Map(all.map(({ id, name }) => [id, name]));
    const ids = new Map(all.map(({ id, name }) => [exactName(name), id]));
    this.#cached = { catalogue, byId, ids };
    return this.#cached;
  }
}
