// Release 0.9.0 added two settings, and a wait for the lock of a folder.
import type { LogSettings } from "balsa";
import { open } from "balsa/node";
import * as before from "./50c5a4a1.ts";

const settings: LogSettings = { ...before.settings, segmentRecords: 5, compactionWindowMs: 1000 };

export const opened = open(new URL("file:///orders"), { settings, lockTimeoutMs: 1000 });
