import { isIP } from "node:net";
import { hostOf, isWildcardAddress, portOf, withPort } from "../../common/address.ts";
import type { Cancel } from "../../common/ports.ts";
import { backgroundScheduler } from "../../common/system-ports.ts";
import { lookUp } from "../../wire/name-lookup.ts";
import type { TlsCredentials } from "../../wire/tls/tls.ts";
import type { ServiceContext } from "../context.ts";

/** A name may appear in DNS only after its node has started, and a certificate may be renewed. */
const RECHECK_MS = 10_000;

/**
 * A redirected client compares the certificate with the host of the URL. So if the port listens on
 * an IP address that the certificate lacks, this advertises the node's name instead, provided that
 * the name leads to that address.
 */
export function advertiseCertifiedAddress(
  { http, log }: ServiceContext,
  listening: string,
  tls: TlsCredentials,
): Cancel {
  const ip = hostOf(listening);
  const stopped = new AbortController();
  let cancel: Cancel | undefined;

  const choose = async (): Promise<string> => {
    if (tls.certificate?.checkIP(ip)) return listening;

    const { clientAddresses, peerAddresses } = log.status();
    for (const addresses of [clientAddresses, peerAddresses]) {
      const own = addresses.get(log.nodeId) ?? ":";
      const name = hostOf(own);
      if (name === "" || !tls.certificate?.checkHost(name)) continue;
      const found = await lookUp(name, stopped.signal);
      if (found.some(({ address }) => address === ip)) return withPort(own, portOf(listening));
    }
    return listening;
  };

  const check = async (): Promise<void> => {
    http.address = await choose().catch(() => http.address ?? listening);
    if (!stopped.signal.aborted) cancel = backgroundScheduler.after(RECHECK_MS, () => void check());
  };

  if (isIP(ip) > 0 && !isWildcardAddress(listening)) void check();
  return () => {
    stopped.abort();
    cancel?.();
  };
}
