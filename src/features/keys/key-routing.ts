import { SINCE_VERSION } from "../../common/cluster-version.ts";
import { logsOfTopic } from "../../common/topics.ts";
import { requireVersion } from "../../replica/cluster-versions.ts";
import type { Feature } from "../../replica/feature.ts";
import { settingsInForce } from "../../replica/settings-in-force.ts";
import { type LogSettings, looksUpKeys } from "../../statemachine/settings.ts";
import type { FeatureContext } from "../context.ts";
import { catalogueIn } from "../holds/known-logs.ts";

/** Applies the setting `key.routing` to one partition. */
export class KeyRouting implements Feature {
  readonly #context: FeatureContext;

  constructor(context: FeatureContext) {
    this.#context = context;
  }

  /** Whether the topic looks keys up, and a key's hash does not tell its partition. */
  get isAny(): boolean {
    const settings = settingsInForce(this.#context);
    if (settings.keyRouting !== "any" || !looksUpKeys(settings)) return false;
    return logsOfTopic(catalogueIn(this.#context).logs, this.#context.logRef.name).length > 1;
  }

  /** Tells a caller that {@link isAny} has refused how the topic gets one home for each key. */
  get wayOn(): string {
    return "docs/reference/keys-and-values.md#move-a-topic shows how to put the keys right";
  }

  checkSettings({ keyRouting = "auto" }: Partial<LogSettings>, decides: boolean): void {
    if (keyRouting === "auto" || !decides) return;
    requireVersion(this.#context, SINCE_VERSION.keyRouting, "the setting key.routing");
  }
}
