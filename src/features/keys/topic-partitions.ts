import { logsOfTopic } from "../../common/topics.ts";
import { findLog, type LogDescriptor } from "../../statemachine/catalogue.ts";
import type { FeatureContext } from "../context.ts";
import { catalogueIn } from "../holds/known-logs.ts";

/** The partitions of a log's topic. Each append asks for them, so they are cached. */
export class TopicPartitions {
  readonly #context: FeatureContext;
  #listed: readonly LogDescriptor[] | undefined;
  #all: readonly LogDescriptor[] = [];

  constructor(context: FeatureContext) {
    this.#context = context;
  }

  /** Empty for the default log, and while this node's list of logs lacks this log. */
  get all(): readonly LogDescriptor[] {
    const { logs } = catalogueIn(this.#context);
    if (logs === this.#listed) return this.#all;

    const own = findLog(logs, this.#context.logRef.id);
    this.#listed = logs;
    this.#all = own === undefined ? [] : logsOfTopic(logs, own.name);
    return this.#all;
  }
}
