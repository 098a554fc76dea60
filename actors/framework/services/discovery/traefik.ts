/**
 * The znodes for Traefik's ZooKeeper provider. Traefik watches only the children of its root, and
 * then walks the tree one znode at a time. If a znode disappears during the walk, it drops every
 * route. So a server's slot is never deleted while its service exists: it gets weight 0, and is reused.
 */
import { type CatalogEntry, formatHostPort } from '#protocol/services/catalog.ts';
import { TRAEFIK_ROOT } from '#protocol/services/instance-znode.ts';
import type { TraefikRouter } from '#protocol/services/network-spec.ts';
import { getDefaultRule } from '#protocol/services/network-spec.ts';
import { findSamePort, getTraefikPort } from '#protocol/services/ports.ts';
import { listLiveVersions, listPlacedVersions, type Service } from '../model/records.ts';
import type { TreeLayout, Znodes } from './tree-diff.ts';
import type { KnownTree } from './tree-scan.ts';

const ROUTERS = '/traefik/http/routers';
const SERVICES = '/traefik/http/services';
/** Traefik needs a server to accept the service. With weight 0, it never connects to it. */
const PLACEHOLDER_URL = 'http://127.0.0.1:1';
/**
 * A middleware that services may use. It is never deleted, because Traefik ignores an empty root, and
 * would keep the route of the last service.
 */
const RETRY_ATTEMPTS = '/traefik/http/middlewares/mesozoo-retry/retry/attempts';

export const traefikLayout: TreeLayout = {
  root: TRAEFIK_ROOT,
  isShared: false,
  takesOver: 'all',
  parents: [ROUTERS, SERVICES],
  // Traefik reads an empty znode six times, with a `sync` in between.
  directoryData: '-',
  triggerPath: '/traefik/mesozoo-changed',
  deleteDelayMs: 1000,
};

/** Its children are the slots 0, 1, …. The data of a slot in use is the id of its endpoint. */
export function getServersPath(service: string): string {
  return `${SERVICES}/${service}/loadBalancer/servers`;
}

export interface TraefikRoute extends TraefikRouter {
  /** By version, how Traefik reaches its instances. Without this table, by HTTP on $PORT0. */
  readonly servers?: Readonly<Record<number, { scheme?: string; portIndex?: number }>>;
}

/** The last good version keeps its router until a deployment succeeds. Each has its own scheme and port. */
export function buildTraefikRoute(service: Service): TraefikRoute | undefined {
  const routed = listLiveVersions(service).find(({ settings }) => settings.traefik)?.settings;
  if (routed === undefined) return undefined;
  const servers = listPlacedVersions(service).map(({ number, settings }) => {
    const source = settings.traefik ? settings : routed;
    const portIndex = findSamePort(getTraefikPort(source), settings)?.index;
    return [number, { scheme: source.traefik!.scheme, portIndex }];
  });
  return { ...routed.traefik, servers: Object.fromEntries(servers) };
}

export function renderTraefik(entry: CatalogEntry, router: TraefikRoute, tree: KnownTree): Znodes {
  const { name, endpoints } = entry;
  const servers = getServersPath(name);
  const urls = new Map<string | undefined, string>();
  for (const { id, version, address, ports } of endpoints) {
    const { scheme = 'http', portIndex } = router.servers?.[version] ?? { portIndex: 0 };
    // During an update, a version may lack the port that the router uses. Its instances then get no
    // slot.
    const port = ports[portIndex ?? -1];
    if (port !== undefined) urls.set(id, `${scheme}://${formatHostPort(address, port)}`);
  }
  const previous: (string | undefined)[] = [];
  while (tree.has(`${servers}/${previous.length}`))
    previous.push(tree.get(`${servers}/${previous.length}`)!.data);
  const added = [...new Set(urls.keys()).difference(new Set(previous))];
  const slots = [...previous.map((id) => (urls.has(id) ? id : added.shift())), ...added];
  // Traefik may read a slot's old URL and its new weight, so a free slot has a working URL too.
  const freeUrl = urls.get(slots.find((id) => id !== undefined)) ?? PLACEHOLDER_URL;

  const znodes = new Map([[RETRY_ATTEMPTS, '3']]);
  for (const [slot, id] of (slots.length > 0 ? slots : [undefined]).entries()) {
    if (id !== undefined) znodes.set(`${servers}/${slot}`, id);
    znodes.set(`${servers}/${slot}/url`, urls.get(id) ?? freeUrl);
    znodes.set(`${servers}/${slot}/weight`, id === undefined ? '0' : '1');
  }
  const { rule = getDefaultRule(name), entryPoints, middlewares } = router;
  const { priority, tls, sticky, serversTransport } = router;
  const settings = { rule, service: name, entryPoints, middlewares, priority, tls };
  addSettings(znodes, `${ROUTERS}/${name}`, settings);
  addSettings(znodes, `${SERVICES}/${name}/loadBalancer`, { sticky, serversTransport });
  return znodes;
}

/**
 * Adds a znode for each field. In Traefik's key-value form, commas separate the names of a list,
 * and `true` stands for a section without fields.
 */
function addSettings(znodes: Map<string, string>, parent: string, settings: object): void {
  for (const [field, value] of Object.entries(settings)) {
    const path = `${parent}/${field}`;
    const [first] = [value].flat();
    if (first === undefined) continue;
    if (typeof first !== 'object') znodes.set(path, String(value));
    else addSettings(znodes.set(path, 'true'), path, value);
  }
}
