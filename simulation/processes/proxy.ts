/**
 * The service proxy of one host; implements the agent's ServiceProxy port. It outlives the agent,
 * and an endpoint that leaves its catalog may keep connections for a while.
 */
import {
  type Catalog,
  EMPTY_CATALOG,
  EMPTY_REPORT,
  mergeCatalogs,
  type ServiceProxy,
} from '#actors/ports/service-proxy.ts';
import type { Lifetime } from '../core/lifetime.ts';
import type { SeededRandom } from '../core/random.ts';
import type { Scheduler } from '../core/scheduler.ts';

const CONNECTION_CHANCE = 0.3;
const CONNECTION_MAX_US = 800_000;

export class SimulatedProxy {
  catalog = EMPTY_CATALOG;
  /** Receives the ids of the endpoints that a new catalog adds and drops. */
  onChange: ((added: Set<string>, dropped: Set<string>) => void) | undefined;
  /** The endpoints that the agent has taken out of the catalog by itself. */
  readonly withdrawn = new Set<string>();
  private readonly scheduler: Scheduler;
  private readonly random: SeededRandom;
  private readonly draining = new Set<string>();
  private reportStatus: (() => void) | undefined;

  constructor(scheduler: Scheduler, random: SeededRandom) {
    this.scheduler = scheduler;
    this.random = random;
  }

  /** Whether the proxy routes to the endpoint, or still has a connection to it. */
  uses(endpointId: string): boolean {
    return this.draining.has(endpointId) || this.listEndpointIds().has(endpointId);
  }

  withdraw(endpointId: string): void {
    if (this.listEndpointIds().has(endpointId)) this.startDrain(endpointId);
    this.withdrawn.add(endpointId);
  }

  crashHost(): void {
    this.catalog = EMPTY_CATALOG;
    this.draining.clear();
  }

  attach(lifetime: Lifetime): ServiceProxy {
    const soon = (run: () => void) => {
      if (lifetime.mayCall()) this.scheduler.after(this.random.between(100, 5000), run);
    };
    return {
      watch: (onStatus) => {
        this.reportStatus = () => {
          const { epoch, revision } = this.catalog;
          const report = { ...EMPTY_REPORT, draining: [...this.draining] };
          lifetime.input(() => onStatus({ epoch, revision, report }));
        };
      },
      apply: (catalog) => soon(() => this.apply(catalog)),
      requestStatus: () => soon(() => this.reportStatus?.()),
    };
  }

  private apply(catalog: Catalog): void {
    const before = this.listEndpointIds();
    this.catalog = mergeCatalogs(this.catalog, catalog);
    const after = this.listEndpointIds();
    const dropped = new Set([...before].filter((id) => !after.has(id)));
    for (const id of dropped) this.startDrain(id);
    this.onChange?.(new Set([...after].filter((id) => !before.has(id))), dropped);
    this.reportStatus?.();
  }

  private startDrain(id: string): void {
    if (!this.random.chance(CONNECTION_CHANCE)) return;
    this.draining.add(id);
    this.scheduler.after(this.random.between(0, CONNECTION_MAX_US), () => {
      if (this.draining.delete(id)) this.reportStatus?.();
    });
  }

  private listEndpointIds(): Set<string> {
    const ids = this.catalog.entries.flatMap(({ endpoints }) => endpoints.map(({ id }) => id));
    return new Set(ids.filter((id) => !this.withdrawn.has(id)));
  }
}
