/** The port through which an agent configures its host's service proxy (runtime/proxy/). */
import type { CatalogEntry, ProxyReport } from '#protocol/services/catalog.ts';

/** Ordered by epoch, and then by revision. */
export interface CatalogVersion {
  readonly epoch: number;
  readonly revision: number;
}

export interface Catalog extends CatalogVersion {
  /** All services. A large catalog arrives in pages, so some may have no entry yet. */
  readonly names: readonly string[];
  readonly entries: readonly CatalogEntry[];
}

/** The catalog by which the proxy routes. It may have come from another agent of the host. */
export interface ProxyStatus extends CatalogVersion {
  readonly report: ProxyReport;
}

export interface ServiceProxy {
  /**
   * Called once. `onStatus` is called asynchronously: after `apply` and `requestStatus`, and when
   * `draining` or `errors` changes. It is not called while the proxy is down.
   */
  watch(onStatus: (status: ProxyStatus) => void): void;
  /** The proxy outlives the agent, so it merges the catalog into its own (`mergeCatalogs`). */
  apply(catalog: Catalog): void;
  requestStatus(): void;
}

export const EMPTY_CATALOG: Catalog = { epoch: 0, revision: 0, names: [], entries: [] };
export const EMPTY_REPORT: ProxyReport = {
  proxyId: '',
  draining: [],
  awaited: [],
  errors: [],
  requests: [],
};

/**
 * Returns `current` itself unless `update` is newer. An entry stays until an update replaces it or
 * no longer names it.
 */
export function mergeCatalogs(current: Catalog, update: Catalog): Catalog {
  if ((update.epoch - current.epoch || update.revision - current.revision) <= 0) return current;
  const byName = new Map([...current.entries, ...update.entries].map((each) => [each.name, each]));
  return { ...update, entries: update.names.flatMap((name) => byName.get(name) ?? []) };
}

/** Routes each callback through the actor's mailbox (`input`). */
export function wrapServiceProxy(
  proxy: ServiceProxy,
  input: (call: () => void) => void,
): ServiceProxy {
  return {
    watch: (onStatus) => proxy.watch((status) => input(() => onStatus(status))),
    apply: (catalog) => proxy.apply(catalog),
    requestStatus: () => proxy.requestStatus(),
  };
}
