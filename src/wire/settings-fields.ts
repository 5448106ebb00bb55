import { SETTINGS } from "../common/log-settings.ts";

/** A ratio travels as a whole number of millionths. */
export const MILLION = 1_000_000;

/** Settings that may be unlimited, and the names of their fields in `admin.proto`. */
export const UNLIMITED_SETTINGS: ReadonlyMap<string, string> = new Map(
  SETTINGS.filter((setting) => setting.default === undefined).map(({ name }) => [
    name,
    name.replace(/[A-Z]/g, "_$&").toLowerCase(),
  ]),
);

/** This value of `segment_records` removes the limit. */
export const UNLIMITED_RECORDS = 0;
