/** The agent's copy of the service catalog. It confirms a revision once the proxy routes by it. */

import type { MasterMessages } from '#protocol/agents/messages.ts';
import type { Processes } from '../../ports/processes.ts';
import {
  type CatalogVersion,
  EMPTY_CATALOG,
  EMPTY_REPORT,
  mergeCatalogs,
  type ProxyStatus,
  type ServiceProxy,
} from '../../ports/service-proxy.ts';
import type { Registration } from '../master/registration.ts';

export class CatalogReplica {
  private readonly registration: Pick<Registration, 'sendToMaster'>;
  private readonly proxy: ServiceProxy | undefined;
  private readonly engine: Pick<Processes, 'networks' | 'images' | 'keptContainers'>;
  private catalog = EMPTY_CATALOG;
  private report = EMPTY_REPORT;

  constructor(
    registration: Pick<Registration, 'sendToMaster'>,
    proxy: ServiceProxy | undefined,
    engine: Pick<Processes, 'networks' | 'images' | 'keptContainers'> = {},
  ) {
    this.registration = registration;
    this.proxy = proxy;
    this.engine = engine;
    proxy?.watch((status) => this.confirm(status));
  }

  receive({ epoch, since, revision, names, changed }: MasterMessages['catalog']): void {
    const before = this.catalog;
    if (since <= getRevision(before, epoch))
      this.catalog = mergeCatalogs(before, { epoch, revision, names, entries: changed });
    const { entries } = this.catalog;
    // A large catalog arrives in pages.
    if (this.catalog !== before && entries.length === names.length) {
      this.engine.keptContainers?.retain(names);
      this.engine.networks?.retain(entries.flatMap(({ networks = [] }) => networks));
      this.engine.images?.retain(entries.flatMap(({ localImages = [] }) => localImages));
    }
    if (this.proxy === undefined) this.confirm({ ...this.catalog, report: EMPTY_REPORT });
    else if (this.catalog === before) this.proxy.requestStatus();
    else this.proxy.apply(this.catalog);
  }

  /** Returns the busy connections that this host's proxy last reported for an unlisted endpoint. */
  countAwaitedConnections(endpointId: string): number {
    const { awaited = [] } = this.report;
    return awaited.reduce((sum, { id, count }) => sum + (id === endpointId ? count : 0), 0);
  }

  private confirm(status: ProxyStatus): void {
    this.report = status.report;
    this.registration.sendToMaster((epoch) => ({
      type: 'catalogApplied',
      epoch,
      // The proxy may be ahead, but the master's next changes must continue this replica.
      revision: Math.min(getRevision(status, epoch), getRevision(this.catalog, epoch)),
      report: status.report,
    }));
  }
}

function getRevision(version: CatalogVersion, epoch: number): number {
  return version.epoch === epoch ? version.revision : 0;
}
