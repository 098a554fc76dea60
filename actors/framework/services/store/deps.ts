import type { ServiceDeps } from '../model/contract.ts';
import type { ServiceStore } from './service-store.ts';
import type { ServiceTimers } from './timers.ts';

/** What the master provides, and the services' own state. */
export interface Deps extends ServiceDeps {
  readonly store: ServiceStore;
  readonly timers: ServiceTimers;
}
