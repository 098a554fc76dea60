/** Records a coord's elections, its periods without a leader, and the coords that it misses. */
import type { Ballot, MemberId } from '#protocol/core/ids.ts';
import type { Ports } from '../../ports/actor.ts';
import type { MembershipManager } from '../membership/membership.ts';
import { FRESH_MS } from '../membership/presence.ts';
import type { PaxosStatus } from '../paxos/model/contract.ts';

/**
 * How long a leader must miss a coord. After a failure of NATS, or a pause of this process, the
 * others are missed at first although nothing is wrong with them.
 */
const MISSED_MS_MIN = 3_000;

export class EventRecorder {
  private readonly ports: Pick<Ports, 'clock' | 'events'>;
  private readonly membership: Pick<MembershipManager, 'getPresence'>;
  private electedBallot: Ballot | undefined;
  private wasLeading = false;
  /** The core's time of the leader's last message omits pauses, so we note our own beside it. */
  private contact: { readonly coreMs: number; readonly wallMs: number } | undefined;
  private endPause: (() => void) | undefined;
  private readonly missed = new Map<MemberId, { readonly sinceMs: number; end?: () => void }>();

  constructor(ports: EventRecorder['ports'], membership: EventRecorder['membership']) {
    this.ports = ports;
    this.membership = membership;
  }

  /** Called in every turn. The wait for the first leader is part of the start, and no pause. */
  observeLeader({ role, leader, leaderBallot, leaderContactMs }: PaxosStatus): void {
    const { clock, events } = this.ports;
    if (leader === undefined) {
      if (this.contact === undefined) return;
      const atMs = this.wasLeading ? clock.wallMs() : this.contact.wallMs;
      this.endPause = events?.begin({ kind: 'paused', atMs });
      this.contact = undefined;
      return;
    }
    this.endPause?.();
    this.endPause = undefined;
    this.wasLeading = role === 'leading';
    if (this.contact?.coreMs !== leaderContactMs)
      this.contact = { coreMs: leaderContactMs, wallMs: clock.wallMs() };
    if (!this.wasLeading || leaderBallot === this.electedBallot) return;
    this.electedBallot = leaderBallot;
    events?.record({ kind: 'elected', chart: { actor: `coordinator.${leader}`, state: role } });
  }

  /** Called periodically. Only a leader hears a majority, and so knows that the fault is not its own. */
  observeMembers({ role, leader, configuration }: PaxosStatus): void {
    const { clock, events } = this.ports;
    const silent = [...configuration.members, ...(configuration.observers ?? [])]
      .map(({ id }) => id)
      .filter((id) => !this.membership.getPresence(id).isConnected);
    for (const [id, { end }] of this.missed) {
      if (silent.includes(id) && (role === 'leading' || end !== undefined)) continue;
      end?.();
      this.missed.delete(id);
    }
    if (role !== 'leading' || events === undefined) return;
    for (const id of silent.filter((each) => each !== leader)) {
      const missed = this.missed.getOrInsert(id, { sinceMs: clock.monotonicMs() });
      const missedMs = clock.monotonicMs() - missed.sinceMs;
      if (missedMs < MISSED_MS_MIN) continue;
      const atMs = Math.round(clock.wallMs() - missedMs - FRESH_MS);
      missed.end ??= events.begin({ kind: 'silent', server: `coord-${id}`, atMs });
    }
  }
}
