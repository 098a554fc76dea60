/**
 * Checks the promise behind every lock (docs/design/sessions.md#leases): no client trusts a session
 * that any coord has expired, and no session exists again after its end. All times are virtual
 * times of the world.
 */
import { leaseRemainingMs } from '#actors/client/session/lease.ts';
import { SessionClient } from '#actors/client/session/session-client.ts';
import type { Actor } from '#actors/ports/actor.ts';
import type { ClusterNode } from '../../nodes/node.ts';
import type { AppliedSlot } from '../../oracles/log-oracle.ts';
import type { World } from '../../world/world.ts';

interface Lease {
  readonly client: string;
  readonly renewedMs: number;
  readonly untilMs: number;
}

export class LeaseChecker {
  private readonly world: World;
  private readonly leases = new Map<string, Lease>();
  private readonly expiredMs = new Map<string, number>();
  private readonly ended = new Set<string>();

  constructor(world: World) {
    this.world = world;
  }

  slot({ slot, applied }: AppliedSlot): void {
    for (const { session, result, repeat, created, ended } of applied) {
      const id = created ?? session;
      if (result.kind === 'session' && !repeat && this.ended.delete(id)) {
        this.world.violations.report(
          'session-stays-ended',
          `slot ${slot} opened session ${id} again after its end`,
        );
      }
      if (ended === undefined || ended.reason === 'moved') continue;
      this.ended.add(ended.session);
      if (ended.reason !== 'expired') continue;
      this.expiredMs.set(ended.session, this.world.nowMs);
      this.check(ended.session);
    }
  }

  /** Records that `client` relies on its session for `forMs` from now, unless it hears more. */
  trust(client: string, session: string, forMs: number): void {
    const { nowMs } = this.world;
    // Clock drift moves the end of an unchanged lease by less than a millisecond per turn.
    if (nowMs + forMs < (this.leases.get(session)?.untilMs ?? 0) + 1) return;
    this.leases.set(session, { client, renewedMs: nowMs, untilMs: nowMs + forMs });
    this.check(session);
  }

  /** Follows the lease of each `SessionClient` of the node's actor. */
  observe({ name, process }: ClusterNode): void {
    let known: Actor | undefined;
    let clients: SessionClient[] = [];
    process.onTurnEnd((actor, clock) => {
      if (actor !== known) clients = findClients(actor);
      known = actor;
      for (const client of clients) {
        const remainingMs = leaseRemainingMs(client, clock);
        if (remainingMs > 0) this.trust(name, client.session!, remainingMs);
      }
    });
  }

  private check(session: string): void {
    const lease = this.leases.get(session);
    const expiredMs = this.expiredMs.get(session);
    if (lease === undefined || expiredMs === undefined || lease.untilMs <= expiredMs) return;
    this.world.violations.report(
      'session-lease',
      `session ${session} expired at ${Math.round(expiredMs)} ms, but since ${Math.round(lease.renewedMs)} ms ${lease.client} trusts it until ${Math.round(lease.untilMs)} ms`,
    );
  }
}

/** Searches the actor's fields and theirs, so that the product need not expose its clients. */
function findClients(actor: Actor): SessionClient[] {
  const fields = Object.values(actor).flatMap((field) => [field, ...Object.values(field ?? {})]);
  return [...new Set(fields.filter((field) => field instanceof SessionClient))];
}
