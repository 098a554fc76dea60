/**
 * Protects HTTP servers from web pages. Even a server on loopback is reachable by any page in the
 * user's browser: through DNS rebinding, or with a WebSocket, to which the same-origin policy does
 * not apply. So the Host header must name this server, and the Origin header must match it.
 */

import { isIP } from 'node:net';
import { hostname } from 'node:os';

export interface RequestOrigin {
  readonly host?: string | undefined;
  readonly origin?: string | undefined;
}

/**
 * Returns the reason to reject the request, if any. `names` are the server's listen address and its
 * other names.
 */
export function validateHostAndOrigin(
  { host, origin }: RequestOrigin,
  names: readonly string[],
): string | undefined {
  if (host === undefined) return 'the request has no Host header';
  const name = parseHostName(host);
  if (name === undefined || !isOwnName(name, names))
    return `this server is not ${JSON.stringify(host.slice(0, 200))}: connect to it by its IP address`;
  // Only browsers send Origin, and they always do for WebSockets and cross-origin reads.
  if (origin !== undefined && origin !== `http://${host}` && origin !== `https://${host}`)
    return `cross-origin requests from ${JSON.stringify(origin.slice(0, 200))} are not allowed`;
  return undefined;
}

/** Returns the name in a Host header, without the port. */
function parseHostName(host: string): string | undefined {
  const match = /^(?:\[([0-9a-f:.]+)\]|([a-z0-9._-]+))(?::\d{1,5})?$/i.exec(host);
  return match?.[1] ?? match?.[2]?.toLowerCase();
}

/** An IP address is always accepted, because it cannot be rebound. */
function isOwnName(name: string, names: readonly string[]): boolean {
  return (
    isIP(name) !== 0 ||
    name === 'localhost' ||
    [...names, hostname()].some((own) => own.toLowerCase() === name)
  );
}

/**
 * Rejects embedding by another origin. A script is fetched without an Origin header, and with
 * `?jsonp=` the page could read it. A user's click on a link is allowed, and so is any navigation
 * to `/`, a static page to which the login file of the web UI redirects.
 */
export function validateFetchMetadata(
  headers: Readonly<Record<string, unknown>>,
  target: string | undefined,
): string | undefined {
  const {
    'sec-fetch-site': site,
    'sec-fetch-dest': destination,
    'sec-fetch-user': byUser,
  } = headers;
  const isForeign = site === 'cross-site' || site === 'same-site';
  const isVisit = destination === 'document' && (byUser === '?1' || target === '/');
  return isForeign && !isVisit ? 'cross-origin requests are not allowed' : undefined;
}
