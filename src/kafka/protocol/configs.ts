/** The layouts of Kafka's requests and responses that describe and change settings. */
import type { Api } from "./api.ts";
import {
  array,
  boolean,
  errorCode,
  fixed,
  int8,
  nullableArray,
  nullableString,
  since,
  string,
  struct,
  throttleTime,
  until,
} from "./fields.ts";

/** The kinds of things that have settings. */
export const RESOURCE = { topic: 2, broker: 4 } as const;

/**
 * Kafka's codes for where a setting's value comes from. By default, Kafka's tools show only the
 * settings whose source is `topic`.
 */
export const SOURCE = { topic: 1, brokerFile: 4, default: 5 } as const;

export const VALUE_TYPE = { boolean: 1, string: 2, long: 5, double: 6, list: 7 } as const;

/** What a change does with a setting. `append` and `subtract` are for lists. */
export const OPERATION = { set: 0, delete: 1, append: 2, subtract: 3 } as const;

const resourceOutcome = { error: errorCode, message: nullableString, type: int8, name: string };

export const DESCRIBE_CONFIGS = {
  name: "DescribeConfigs",
  key: 32,
  versions: [0, 4],
  flexibleFrom: 4,
  request: struct({
    // If `keys` is null, the client asks for all settings.
    resources: array(struct({ type: int8, name: string, keys: nullableArray(string) })),
    asksSynonyms: since(1, boolean, false),
    asksDocumentation: since(3, boolean, false),
  }),
  response: struct({
    throttle: throttleTime(),
    resources: array(
      struct({
        ...resourceOutcome,
        settings: array(
          struct({
            name: string,
            value: nullableString,
            isReadOnly: boolean,
            isDefault: until(0, boolean, false),
            source: since(1, int8, -1),
            isSensitive: fixed(boolean, false),
            // `synonyms` lists the setting's effective value first, and then any value that is
            // overridden.
            synonyms: since(
              1,
              array(struct({ name: string, value: nullableString, source: int8 })),
              [],
            ),
            valueType: since(3, int8, 0),
            documentation: since(3, nullableString, null),
          }),
        ),
      }),
    ),
  }),
} as const satisfies Api;

const altered = struct({ throttle: throttleTime(), resources: array(struct(resourceOutcome)) });

export const ALTER_CONFIGS = {
  name: "AlterConfigs",
  key: 33,
  versions: [0, 2],
  flexibleFrom: 2,
  request: struct({
    resources: array(
      struct({
        type: int8,
        name: string,
        settings: array(struct({ name: string, value: nullableString })),
      }),
    ),
    validateOnly: boolean,
  }),
  response: altered,
} as const satisfies Api;

export const INCREMENTAL_ALTER_CONFIGS = {
  name: "IncrementalAlterConfigs",
  key: 44,
  versions: [0, 1],
  flexibleFrom: 1,
  request: struct({
    resources: array(
      struct({
        type: int8,
        name: string,
        settings: array(struct({ name: string, operation: int8, value: nullableString })),
      }),
    ),
    validateOnly: boolean,
  }),
  response: altered,
} as const satisfies Api;
