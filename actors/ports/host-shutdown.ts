/**
 * What an agent that shuts down shares with the other processes of its host. All methods return at
 * once, and the agent polls them.
 */
import type { CatalogEntry } from '#protocol/services/catalog.ts';

/** A task whose end an agent awaits. */
export interface StoppingTask {
  /** Set for an instance of a service. */
  readonly service?: string | undefined;
  /** An instance's index, or what the operator calls any other task. */
  readonly index: string;
  /** For the operator, such as `stops after web`. */
  readonly status: string;
}

export interface HostShutdown {
  /** Returns the catalog that the host's proxy has stored, which outlasts masters and agents. */
  readCatalog(): readonly CatalogEntry[];
  /** Tells the other agents and the supervisor. They take an agent that does not repeat it for dead. */
  publish(instances: readonly StoppingTask[]): void;
  /** Returns what the host's agents have published, and whether all of them have done so. */
  readPeers(): { readonly instances: readonly StoppingTask[]; readonly isComplete: boolean };
  /**
   * Takes an endpoint out of the host's proxy until this agent exits. Returns whether the proxy has
   * no work left for it. With `stopping`, the proxy ends the drain.
   */
  withdraw(endpointId: string, state: 'draining' | 'stopping'): boolean;
  /** Whether the operator has asked not to wait. */
  isHurried(): boolean;
  /** Returns the time until the init system kills the agent, or Infinity. Too slow for polling. */
  readTimeLeftMs(): number;
}
