/**
 * The session lease, used for self-fencing. A leader never expires a session earlier than one
 * timeout after a majority last confirmed it (actors/coord/sessions/session-reporter.ts), so the
 * client can compute locally how long the session is certain to stay alive. Replies from a single
 * member do not renew the lease, because a partitioned member keeps replying.
 */
import { pack } from '#protocol/core/codec.ts';
import type { MesozooError } from '#protocol/core/errors.ts';
import type { Clock } from '../../ports/actor.ts';
import type { ClientTiming, CoordClient } from '../contract.ts';
import type { Attachment, OwnerConnectionDeps } from './owner-contract.ts';

/**
 * Returns the time until the session can expire, minus a safety margin. Zero or less means that it
 * may have expired.
 */
export function leaseRemainingMs(client: CoordClient, clock: Clock): number {
  if (client.state !== 'connected' && client.state !== 'suspended') return 0;
  const { confirmedMs, timeoutMs, timing } = client;
  return confirmedMs + timeoutMs - timing.marginMs - clock.monotonicMs();
}

interface LeaseHolder {
  readonly attachment: Attachment | undefined;
  readonly timeoutMs: number;
  readonly extensionMs: number;
  readonly timing: ClientTiming;
  readonly lastError: MesozooError | undefined;
  renewLease(atMs: number): void;
}

/** Renews the lease at any coord while the session has no owner: an attach waits for the disks. */
export class InterimPinger {
  private readonly deps: OwnerConnectionDeps;
  private readonly holder: LeaseHolder;
  private sentAtMs = Number.NEGATIVE_INFINITY;
  /** The time of `restart`, or of the last answer of any kind. */
  private silentSinceMs = 0;

  constructor(deps: OwnerConnectionDeps, holder: LeaseHolder) {
    this.deps = deps;
    this.holder = holder;
  }

  /**
   * A client that can only send would keep its session alive for good, and so block its locks. It
   * therefore stops naming the session after a timeout of silence, until anything answers.
   */
  get hearsNothing(): boolean {
    const { attachment, timeoutMs, extensionMs } = this.holder;
    const silentMs = this.deps.ports.clock.monotonicMs() - this.silentSinceMs;
    return attachment !== undefined && silentMs > timeoutMs + extensionMs;
  }

  restart(): void {
    this.silentSinceMs = this.deps.ports.clock.monotonicMs();
  }

  tick(): void {
    const { ports, subjects } = this.deps;
    const { attachment, timeoutMs, timing, lastError } = this.holder;
    const sentAtMs = ports.clock.monotonicMs();
    if (attachment === undefined || !ports.transport.isConnected()) return;
    // A coord confirms only an earlier ping that it has received itself, so one must come sooner.
    if (sentAtMs - this.sentAtMs < timing.pingIntervalMs / 2) return;
    this.sentAtMs = sentAtMs;
    const { session: sessionId, password } = attachment;
    // A client whose login is refused must not keep its locks either. An empty ping gets an error.
    const shouldExpire = this.hearsNothing || lastError?.code === 'AUTH_FAILED';
    const payload = pack(shouldExpire ? {} : { sessionId, password });
    this.deps.requests()?.request(subjects.session('ping'), payload, timeoutMs, (outcome) => {
      if (outcome.kind !== 'timeout') this.restart();
      if (outcome.kind !== 'reply' || sessionId !== this.holder.attachment?.session) return;
      const { confirmedAgoMs } = outcome.value;
      if (typeof confirmedAgoMs === 'number') this.holder.renewLease(sentAtMs - confirmedAgoMs);
    });
  }
}
