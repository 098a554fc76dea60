/**
 * The interface between a coord and its client APIs: NATS (nats/) and ZooKeeper's protocol over TCP
 * (zookeeper/).
 */
import type { Identity } from '../../../protocol/znodes/operations.ts';
import type { Applied } from '../znodes/model/contract.ts';

export type SessionEnd = NonNullable<Applied['ended']>;

/**
 * Whether a coord can serve clients. `ready`: it accepts new clients. `lagging`: it serves only its
 * existing clients. `unavailable`: it has no leader or is far behind.
 */
export type Readiness = 'ready' | 'lagging' | 'unavailable';

export interface ClientApi {
  start(): void;
  /**
   * Sends the watch events of an applied operation. Called before any reply that shows the change.
   */
  fireWatches(applied: Applied): void;
  /**
   * Called after `fireWatches` if the operation ended or moved a session, and before the
   * operation's own reply.
   */
  handleSessionEnd(end: SessionEnd): void;
  /** Sends buffered replies. Called once per turn, after everything has been applied. */
  flush(): void;
  /** Periodic maintenance: enforces deadlines, and starts or stops accepting clients. */
  sweep(readiness: Readiness): void;
  /** Called after a snapshot from another member was installed. Watches may have missed events. */
  handleSnapshotInstalled(): void;
  /** Starts a graceful shutdown: stops accepting requests, and answers those already received. */
  drain(): void;
  /** True once all requests have been answered after `drain`. */
  readonly isDrained: boolean;
  /** Fails all pending requests. */
  stop(): void;
}

/** The coord's settings for `reconfig`. */
export interface ReconfigRules {
  readonly isEnabled: boolean;
  /** Returns the identities with which the request is authorized, which may add `super`. */
  readonly effectiveIdentities: (identities: readonly Identity[]) => readonly Identity[];
}
