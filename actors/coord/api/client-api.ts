/**
 * The interface between a coord and its client APIs: NATS (nats/) and ZooKeeper's protocol over TCP
 * (zookeeper/).
 */
import type { SessionId, Zxid } from '#protocol/core/ids.ts';
import type { Identity, TreeEvent } from '#protocol/znodes/operations.ts';
import type { Applied, WatchTable } from '../znodes/model/contract.ts';
import { costsUs, type Steps } from '../znodes/model/steps.ts';

export type SessionEnd = NonNullable<Applied['ended']>;

/**
 * Whether a coord can serve clients. `ready`: it accepts new clients. `lagging`: it serves only its
 * existing clients. `unavailable`: it has no leader or is far behind.
 */
export type Readiness = 'ready' | 'lagging' | 'unavailable';

export interface ClientApi {
  readonly watches: WatchTable;
  start(): void;
  /** Sends a watch event, if the session is still here and may read the znode. */
  notify(session: SessionId, event: TreeEvent, zxid: Zxid): void;
  /**
   * Called after its watch events if the operation ended or moved a session, and before the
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

/** Sends the watch events of an operation. Must end before any reply that shows the change. */
export function* notifyWatchers(api: ClientApi, { events, zxid }: Applied): Steps {
  if (api.watches.total === 0) return;
  for (const event of events) {
    for (const session of api.watches.fire(event)) {
      api.notify(session, event, zxid);
      yield costsUs.notification + event.path.length * costsUs.byte;
    }
    yield costsUs.text;
  }
}

/** The coord's settings for `reconfig`. */
export interface ReconfigRules {
  readonly isEnabled: boolean;
  /** Returns the identities with which the request is authorized, which may add `super`. */
  readonly effectiveIdentities: (identities: readonly Identity[]) => readonly Identity[];
}
