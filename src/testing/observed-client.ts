import { isPromise } from "../common/realms.ts";

export interface ClientCall {
  /** A text such as `client.producer().append()`. */
  readonly what: string;
  readonly object: object;
  readonly method: PropertyKey;
  readonly args: readonly unknown[];
}

/**
 * Observes the calls that a test makes on a client. Each promise that the client returns is passed
 * to `wait`, and the test gets the result of `wait` in its place.
 */
export interface CallWatcher {
  readonly hasEnded: boolean;
  wait<T>(what: string, call: Promise<T>, args?: readonly unknown[]): Promise<T>;
  /** If this returns a promise, the call is not made, and its caller gets that promise. */
  intercept?(call: ClientCall): Promise<never> | undefined;
  /**
   * Wraps the handler that a test passes to the `work` of a queue or a group. The worker then calls
   * the returned wrapper instead.
   */
  wrapHandler?(what: string, handler: unknown): unknown;
}

/**
 * The cleanup methods. They do nothing after a run has ended, so that they cannot hide its error.
 */
const CLOSING: ReadonlySet<PropertyKey> = new Set(["close", "return", Symbol.asyncDispose]);

/**
 * Wraps an object so that `time` learns of every promise that the object returns. Objects obtained
 * from it are wrapped too, such as a client's producers, groups, tails, views and their iterators.
 * @param path how the test obtained the object, such as `client.tail()`
 */
export function withTime<T extends object>(time: CallWatcher, path: string, object: T): T {
  const follow = (value: unknown, what: string, args?: readonly unknown[]): unknown => {
    if (value === object) return proxy;
    if (isPromise(value)) return time.wait(what, followHandle(value, what), args);
    const isData = typeof value !== "object" || value === null || Array.isArray(value);
    return isData ? value : withTime(time, what, value);
  };

  // Only `create` resolves with an object that needs wrapping itself.
  const followHandle = (promise: Promise<unknown>, what: string): Promise<unknown> =>
    what.endsWith(".logs.create()") ? promise.then((log) => follow(log, what)) : promise;

  const proxy: T = new Proxy(object, {
    get(_, key) {
      const value: unknown = Reflect.get(object, key);
      const what = typeof key === "string" ? `${path}.${key}` : path;
      if (typeof value !== "function" || key === "constructor") return follow(value, what);

      return (...args: unknown[]) => {
        if (time.hasEnded && CLOSING.has(key)) return Promise.resolve({ done: true });
        if ((key === "work" || key === "workBatches") && time.wrapHandler !== undefined) {
          args[0] = time.wrapHandler(`the handler of ${what}()`, args[0]);
        }

        const call = what === path ? path : `${what}()`;
        const replaced = time.intercept?.({ what: call, object, method: key, args });
        return replaced ?? follow(Reflect.apply(value, object, args), call, args);
      };
    },
  });
  return proxy;
}
