/**
 * The DNS records of the services. A name selects instances, and may start with the name of a port:
 *
 *     [_PORT._tcp.]SERVICE          the ready instances
 *     [_PORT._tcp.]INDEX.SERVICE    the instance with this index, ready or not
 *     [_PORT._tcp.]peers.SERVICE    all instances, ready or not
 *     _SERVICE._tcp                 the ready instances
 *     ip-ADDRESS.SERVICE            the target of an SRV record
 */
import { isIP } from 'node:net';
import type { Answer, SrvAnswer } from 'dns-packet';
import {
  type CatalogEntry,
  type Endpoint,
  getNamedPort,
  SERVICE_DOMAIN,
} from '#protocol/services/catalog.ts';

const PEERS_LABEL = 'peers';
const TCP_LABEL = '_tcp';

export interface NameRecords {
  /** All have the default TTL of 0. */
  readonly records: readonly Answer[];
  /** The address record of each SRV target, by its name. */
  readonly targets?: ReadonlyMap<string, Answer>;
}

/** NXDOMAIN would deny all names below this one (RFC 8020). */
const EMPTY: NameRecords = { records: [] };

/** `labels` are in lower case, and precede SERVICE_DOMAIN. Returns undefined for an unknown name. */
export function findRecords(
  entries: ReadonlyMap<string, CatalogEntry>,
  labels: readonly string[],
): NameRecords | undefined {
  const rest = [...labels];
  const service = rest.pop()!;
  if (service === TCP_LABEL) {
    if (rest.length === 0) return EMPTY;
    const entry = rest.length === 1 && rest[0]![0] === '_' && entries.get(rest[0]!.slice(1));
    return entry ? buildSrvRecords(entry, entry.endpoints, undefined, false) : undefined;
  }
  const entry = entries.get(service);
  if (entry === undefined) return undefined;
  const selector = rest.at(-1) === TCP_LABEL ? undefined : rest.pop();
  const endpoints = selectEndpoints(entry, selector);
  if (endpoints === undefined) return undefined;
  const isTarget = selector?.startsWith('ip-') === true;
  const usesIndexes = selector !== undefined;
  if (rest.length === 0) {
    // An instance has a host name as its address if its agent reports no IP address. It gets no
    // address record, and its SRV record points to that name.
    const addresses = [...new Set(endpoints.map(({ address }) => address))].filter(isIP);
    const srv = isTarget ? EMPTY : buildSrvRecords(entry, endpoints, undefined, usesIndexes);
    return { ...srv, records: [...addresses.map(buildAddressRecord), ...srv.records] };
  }
  if (isTarget || rest.pop() !== TCP_LABEL) return undefined;
  if (rest.length === 0) return EMPTY;
  const names = Object.values(entry.portNames ?? {}).flat();
  const portName = names.find((name) => `_${name}` === rest.join('.'));
  return portName ? buildSrvRecords(entry, endpoints, portName, usesIndexes) : undefined;
}

function selectEndpoints(entry: CatalogEntry, selector: string | undefined) {
  if (selector === undefined) return entry.endpoints;
  const all = listPlaced(entry);
  if (selector === PEERS_LABEL) return all;
  const selected = selector.startsWith('ip-')
    ? all.filter(({ address }) => toAddressLabel(address) === selector)
    : all.filter(({ index }) => `${index}` === selector);
  return selected.length > 0 ? selected : undefined;
}

/**
 * With `usesIndexes`, a target is the name of its index, by which the instance's peers know it.
 * While a surge gives an index two instances, each is named after its address instead, and the one
 * that is not ready has the lower priority.
 */
function buildSrvRecords(
  entry: CatalogEntry,
  endpoints: readonly Endpoint[],
  portName: string | undefined,
  usesIndexes: boolean,
): NameRecords {
  const byIndex = Map.groupBy(endpoints, ({ index }) => index);
  const unready = new Set(entry.unreadyPeers);
  const targets = new Map<string, Answer>();
  const records = endpoints.flatMap((endpoint): SrvAnswer[] => {
    const { index, address, ports } = endpoint;
    const port = portName === undefined ? ports[0] : getNamedPort(entry, endpoint, portName);
    // The service has no ports, or this instance runs a version without a port of that name.
    if (port === undefined) return [];
    const isAlone = byIndex.get(index)!.length === 1;
    const label = usesIndexes && isAlone ? index : toAddressLabel(address);
    const target = isIP(address) ? `${label}.${entry.name}.${SERVICE_DOMAIN}` : address;
    if (isIP(address)) targets.set(target, buildAddressRecord(address));
    const priority = !isAlone && unready.has(endpoint) ? 2 : 1;
    return [{ type: 'SRV', name: '.', data: { priority, weight: 1, port, target } }];
  });
  return { records, targets };
}

function listPlaced({ endpoints, unreadyPeers = [] }: CatalogEntry): Endpoint[] {
  return [...endpoints, ...unreadyPeers];
}

/** The encoder replaces the name of a record by a pointer. */
function buildAddressRecord(address: string): Answer {
  return { type: isIP(address) === 6 ? 'AAAA' : 'A', name: '.', data: address };
}

function toAddressLabel(address: string): string {
  return `ip-${address.toLowerCase().replace(/:$/, ':0').replace(/\W/g, '-')}`;
}
