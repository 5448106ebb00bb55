// Release 0.8.0 added `open`.
import type { Client } from "balsa";
import { type OpenOptions, open } from "balsa/node";
import { client } from "./727ea1a4.ts";

export function start(opener: (folder: string, options: OpenOptions) => Promise<Client> = open) {
  return opener("orders", { settings: { segmentBytes: 1024 } });
}

export const started = start(async () => client);

// Refused since 965dfad4, where `open` returns a `BalsaClient`.
(async () => client) satisfies typeof open;
