import { LogError } from "../common/errors.ts";
import { type LogSettings, settingsProblem } from "../statemachine/settings.ts";
import type { ProposalQueue } from "./appends/proposals.ts";
import { ownEntry } from "./appends/proposed-entries.ts";
import type { Features } from "./feature.ts";
import type { SettingsApi } from "./replica-api.ts";
import type { ReplicaContext } from "./replica-context.ts";
import { settingsInForce } from "./settings-in-force.ts";

/** Changes the settings of a log, which are entries of that log. */
export class Settings implements SettingsApi {
  readonly #context: ReplicaContext;
  readonly #proposals: ProposalQueue;
  readonly #features: Features;
  /** The newest settings that are not applied yet. The next change builds on them. */
  #changing: LogSettings | undefined;

  constructor(context: ReplicaContext, proposals: ProposalQueue, features: Features) {
    this.#context = context;
    this.#proposals = proposals;
    this.#features = features;
  }

  current(): LogSettings | undefined {
    return this.#context.state.settings;
  }

  /** Whether new settings are on their way into the log. */
  get areChanging(): boolean {
    return this.#changing !== undefined;
  }

  /** The newest settings that this leader has proposed, until they are applied. */
  get proposed(): LogSettings | undefined {
    return this.#changing;
  }

  async change(changes: Partial<LogSettings>): Promise<LogSettings> {
    this.#checkFeatures(changes, this.#proposals.open);
    return this.propose(changes);
  }

  /** Appends the entry for a change that the caller has checked against this node's features. */
  propose(changes: Partial<LogSettings>): Promise<LogSettings> {
    const { leader } = this.#context;
    if (!this.#proposals.open) return Promise.reject(leader.refusal());

    const settings = { ...(this.#changing ?? settingsInForce(this.#context)), ...changes };
    const problem = settingsProblem(settings);
    if (problem !== undefined) return Promise.reject(new LogError("INVALID_ARGUMENT", problem));

    const changed = Promise.withResolvers<LogSettings>();
    const entry = ownEntry({ control: "settings", settings }, (result) => {
      if (this.#changing === settings) this.#changing = undefined;
      if (result instanceof LogError) changed.reject(result);
      else changed.resolve(settings);
    });

    // A change of settings is accepted even on full disks, because it may shorten the retention and
    // so free space.
    if (this.#proposals.gather({ ...entry, makesRoom: true })) this.#changing = settings;
    return changed.promise;
  }

  check(changes: Partial<LogSettings>): void {
    this.#checkFeatures(changes, true);
    const problem = settingsProblem({ ...settingsInForce(this.#context), ...changes });
    if (problem !== undefined) throw new LogError("INVALID_ARGUMENT", problem);
  }

  #checkFeatures(changes: Partial<LogSettings>, decides: boolean): void {
    for (const feature of this.#features.all) feature.checkSettings?.(changes, decides);
  }
}
