/**
 * Publishes ready instances and configuration values as public znodes: `/services` for Curator and
 * the `discover` recipe, `/traefik`, and `/config`. They are persistent, because instances outlive a
 * leader, and are written outside the leader's own multis, because clients can make them fail.
 */
import type { CatalogEntry } from '#protocol/services/catalog.ts';
import { CONFIG_ROOT, encodeInstance, SERVICES_PATH } from '#protocol/services/instance-znode.ts';
import { getServersPath, renderTraefik, type TraefikRoute, traefikLayout } from './traefik.ts';
import type { TreeLayout, Znodes } from './tree-diff.ts';
import { type MirrorDeps, TreeMirror } from './tree-mirror.ts';

export class ServiceRegistry {
  private readonly services: TreeMirror;
  private readonly traefik: TreeMirror;
  private readonly config: TreeMirror;
  /** The endpoints and router of each service as JSON, to detect a change. */
  private readonly published = new Map<string, string>();
  /** Values by path, grouped by the first name of their key. */
  private readonly values = new Map<string, Map<string, string>>();

  constructor(deps: MirrorDeps) {
    this.services = new TreeMirror(deps, {
      ...createSharedLayout(SERVICES_PATH),
      takesOver: 'withoutData',
    });
    this.traefik = new TreeMirror(deps, traefikLayout);
    this.config = new TreeMirror(deps, createSharedLayout(CONFIG_ROOT));
  }

  publish(entry: CatalogEntry, router: TraefikRoute | undefined): void {
    const json = JSON.stringify([entry.endpoints, entry.portNames, router]);
    if (this.published.get(entry.name) === json) return;
    this.published.set(entry.name, json);
    this.services.set(entry.name, () => renderInstances(entry));
    this.traefik.set(entry.name, router && ((tree) => renderTraefik(entry, router, tree)));
  }

  withdraw(name: string): void {
    this.published.delete(name);
    this.services.set(name, undefined);
    this.traefik.set(name, undefined);
  }

  /** Also true if what remains has been refused; `listErrors` then says why. */
  isWritten(name: string): boolean {
    return this.services.isWritten(name) && this.traefik.isWritten(name);
  }

  listErrors(name: string): string[] {
    return [this.services, this.traefik].flatMap((mirror) => mirror.getError(name) ?? []);
  }

  /** Says which configuration keys are not published, because a client has taken their znodes. */
  listConfigErrors(): string[] {
    return [...this.values.keys()].flatMap((group) => {
      const error = this.config.getError(group);
      return error === undefined ? [] : `a configuration key is not published: ${error}`;
    });
  }

  /** Whether a client may still find the endpoint in a znode. True while the tree is being read. */
  isListed(name: string, endpointId: string): boolean {
    const parent = `${SERVICES_PATH}/${name}`;
    const instancePath = `${parent}/${endpointId}`;
    return (
      this.services.mayHaveChild(parent, (path) => path === instancePath) ||
      this.traefik.mayHaveChild(getServersPath(name), (_, data) => data === endpointId)
    );
  }

  /** Mirrors the value to `/config/<key>`. A removed key that has keys below it becomes empty. */
  publishConfig(key: string, value: string | undefined): void {
    const group = key.split('/')[0]!;
    const values = this.values.get(group) ?? new Map<string, string>();
    if (value === undefined) values.delete(`${CONFIG_ROOT}/${key}`);
    else values.set(`${CONFIG_ROOT}/${key}`, value);
    if (values.size > 0) this.values.set(group, values);
    else this.values.delete(group);
    this.config.set(group, values.size > 0 ? () => values : undefined);
  }

  /** Deletes what earlier leaders have left behind. Call it once everything has been published. */
  removeStale(): void {
    for (const mirror of [this.services, this.traefik, this.config]) mirror.removeStale();
  }
}

function createSharedLayout(root: string): TreeLayout {
  return { root, isShared: true, parents: [root], directoryData: '' };
}

function renderInstances({ name, endpoints, portNames }: CatalogEntry): Znodes {
  const parent = `${SERVICES_PATH}/${name}`;
  const znodes = new Map([[parent, '']]);
  for (const { id, address, ports, index, version } of endpoints) {
    const names = portNames?.[version];
    const namedPorts = names && Object.fromEntries(names.map((one, at) => [one, ports[at]]));
    const instance = { id, hostname: address, ports, namedPorts, index, version };
    znodes.set(`${parent}/${id}`, encodeInstance(name, instance, 'PERMANENT'));
  }
  return znodes;
}
