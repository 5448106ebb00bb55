import type { LogRecord } from "../record.ts";
import type { Consumer, EndOfDelivery, GroupRun, HandlerResults } from "./group-run.ts";

/** Records that wait for the body of the loop, which says whether it has finished them. */
interface Offer<V> {
  readonly records: readonly LogRecord<V>[];
  readonly answer: (results: HandlerResults | undefined) => void;
}

/** A loop of the program. Its body is the only handler, and returns when it asks for more. */
export class GroupLoop<V> implements Consumer<V> {
  readonly concurrency = 1;
  readonly waitsOutOutages = false;
  readonly endOfDelivery: EndOfDelivery;
  #wanted = Promise.withResolvers<Offer<V> | undefined>();

  constructor(endOfDelivery: EndOfDelivery) {
    this.endOfDelivery = endOfDelivery;
  }

  handle(records: readonly LogRecord<V>[]): Promise<HandlerResults | undefined> {
    return new Promise((answer) => this.#wanted.resolve({ records, answer }));
  }

  /** @param start begins the run, and returns it with its end */
  async *items<Item>(
    itemOf: (records: readonly LogRecord<V>[]) => Item,
    start: () => readonly [GroupRun<V>, ended: Promise<void>],
  ): AsyncGenerator<Item, void, void> {
    const [run, ended] = start();
    void ended.then(() => this.#wanted.resolve(undefined));

    let offer: Offer<V> | undefined;
    try {
      while ((offer = await this.#wanted.promise) !== undefined) {
        this.#wanted = Promise.withResolvers();
        yield itemOf(offer.records);
        offer.answer([]);
      }
    } finally {
      run.stop();
      offer?.answer(undefined);
      await ended;
    }
    run.throwIfFailed();
  }
}
