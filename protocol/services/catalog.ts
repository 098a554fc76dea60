/** The service catalog: the ready instances of each service, as discovery and the proxies see them. */
import {
  anyText,
  type Checked,
  flag,
  integer,
  list,
  numberIn,
  oneOf,
  optional,
  record,
  table,
  text,
} from '../core/checks.ts';
import { pluralize } from '../core/format.ts';
import { proxyProtocols } from './ports.ts';

export const SERVICE_DOMAIN = 'service.mesozoo';
export const DEFAULT_DNS_PORT = 8600;
/** An agent has this attribute if its proxy can listen on more than loopback. */
export const PROXY_ATTRIBUTE = 'proxyReachable';
export const DEFAULT_PROXY_HOST = '127.0.0.1';
/** An agent's `--proxy-host`, unless that is the default. */
export const PROXY_HOST_ATTRIBUTE = 'proxyHost';

const endpoint = record({
  /** The id of the instance's task, so a restarted instance is a new endpoint. */
  id: text(128),
  index: integer(),
  version: integer(1),
  /** The IP address of the instance's agent, or its hostname if it reports none. */
  address: text(256),
  /** $PORT0, $PORT1, …, at most eight. */
  ports: list(integer(1)),
});
export type Endpoint = Checked<typeof endpoint>;

const listener = record({
  port: integer(1),
  protocol: oneOf(proxyProtocols),
  /**
   * By version, the index of the port to forward to. A version that is missing lacks the port.
   * Without this table, it is $PORT0 of every instance.
   */
  portIndexes: optional(table(integer())),
});
export type Listener = Checked<typeof listener>;

/** An instance that gets no new clients. The connections to an `unready` one are left alone. */
const unlistedEndpoint = record({ id: text(128), state: oneOf(['unready', 'draining'] as const) });
export type UnlistedEndpoint = Checked<typeof unlistedEndpoint>;

/** What an agent needs to stop an instance without a master. */
const stopSettings = record({
  owner: optional(anyText),
  dependsOn: list(text(64)),
  delaySeconds: numberIn(0, 86_400),
  timeoutSeconds: numberIn(0, 86_400),
  graceSeconds: numberIn(0, 86_400),
});
export type StopSettings = Checked<typeof stopSettings>;

export const catalogEntry = record({
  name: text(64),
  /** The proxy's ports. While a deployment changes a `listen`, both the old and the new one. */
  listeners: list(listener),
  endpoints: list(endpoint),
  /** The former endpoints that run and have not been signalled. `endpoints` takes precedence. */
  unlisted: optional(list(unlistedEndpoint)),
  /** Whether the proxies hold the clients for which they find no instance. */
  expectsInstance: optional(flag),
  /** The other instances that have an agent. Only the DNS names of indexes and of peers show them. */
  unreadyPeers: optional(list(endpoint)),
  /** By version, the names of $PORT0, $PORT1, …, if that version has named ports. */
  portNames: optional(table(list(text(64)))),
  /** The services that this one refers to from a container with a network of its own. */
  bridgedLinks: optional(list(text(64))),
  /** The same from an image on the network `host`, which under rootless Docker is not the host's. */
  hostNetworkLinks: optional(list(text(64))),
  /** The keys of its private networks. Agents remove the networks that no entry has. */
  networks: optional(list(anyText)),
  /** The ids of the local images that its restarts and its next rollback need. Agents keep them. */
  localImages: optional(list(anyText)),
  /** While this is set, the proxies count the requests to each version, from zero. */
  countsRequests: flag,
  stop: optional(stopSettings),
});
export type CatalogEntry = Checked<typeof catalogEntry>;

/** The state of an agent's proxy. */
export const proxyReport = record({
  /** Equal for agents that share a proxy, and empty while none runs. */
  proxyId: text(64),
  /** The ids of the endpoints that have left the catalog, and whose work postpones their signal. */
  draining: list(text(128)),
  /** The number of such requests and connections. */
  awaited: optional(list(record({ id: text(128), count: integer() }))),
  /** The ports that the proxy cannot bind. */
  errors: list(record({ port: integer(1), message: text(512) })),
  requests: list(record({ service: text(64), version: integer(1), count: integer() })),
});
export type ProxyReport = Checked<typeof proxyReport>;

export function formatConnectionWait(count: number, timeoutSeconds: number): string {
  return `waits for ${pluralize(count, 'busy connection')}, for at most ${timeoutSeconds} s (shutdown.timeoutSeconds)`;
}

/** One service's traffic through one proxy. The totals begin when the proxy learns of the service. */
export const proxyMetrics = record({
  service: text(64),
  /** HTTP responses by the class of their status, such as `2xx`. */
  responses: table(integer()),
  /** Clients that got no instance, by reason. */
  rejected: table(integer()),
  connectionsTotal: integer(),
  errorsTotal: integer(),
  connections: integer(),
  held: integer(),
});
export type ProxyMetrics = Checked<typeof proxyMetrics>;

/** Returns the entry as one listener sees it: each endpoint has only the port to forward to. */
export function selectListenerPort(entry: CatalogEntry, { portIndexes }: Listener): CatalogEntry {
  if (portIndexes === undefined) return entry;
  const endpoints = entry.endpoints.flatMap((endpoint) => {
    const port = endpoint.ports[portIndexes[endpoint.version] ?? -1];
    return port === undefined ? [] : { ...endpoint, ports: [port] };
  });
  return { ...entry, endpoints };
}

/** Returns undefined if the endpoint's version has no port of this name. */
export function getNamedPort(
  { portNames }: Pick<CatalogEntry, 'portNames'>,
  { version, ports }: Endpoint,
  name: string,
): number | undefined {
  return ports[portNames?.[version]?.indexOf(name) ?? -1];
}

/** Returns `host:port`, with an IPv6 address in brackets. */
export function formatHostPort(address: string, port: number): string {
  return address.includes(':') ? `[${address}]:${port}` : `${address}:${port}`;
}
