/**
 * Decides when output and artifacts are deleted (docs/design/tasks.md#retention). The agent deletes
 * only upon a leader's reply that says what is in use. Without one, all is kept.
 */

import { pack } from '#protocol/core/codec.ts';
import type { Subjects } from '#protocol/nats/subjects.ts';
import { EVICTIONS_MAX, parseSubmission, type UseReply } from '#protocol/tasks/in-use.ts';
import { RequestMultiplexer } from '../../client/request-multiplexer.ts';
import { getTrustedClock } from '../../core/retention-clock.ts';
import type { Ports } from '../../ports/actor.ts';
import type { Seal } from '../../shared/auth/seal.ts';
import type { Registration } from '../master/registration.ts';
import type { DirectoryCollector } from './sandbox-gc.ts';

const ASK_INTERVAL_MS = 60_000;
const ASK_TIMEOUT_MS = 5_000;
/** Removal takes some time to free the space. */
const RECLAIM_PAUSE_MS = 5_000;

export interface RetentionDeps extends Ports {
  readonly seal: Seal;
  readonly subjects: Subjects;
  readonly registration: Pick<Registration, 'agentId' | 'epoch' | 'currentMaster'>;
  readonly sandboxes: DirectoryCollector;
  readonly artifacts: DirectoryCollector | undefined;
  readonly keptMs: number;
}

export interface Shortage {
  readonly missingBytes: number;
  /** Whether the disk is so nearly full that recent output goes too. */
  readonly isUrgent: boolean;
}

export class Retention {
  private readonly deps: RetentionDeps;
  private readonly findShortage: () => Shortage | undefined;
  private readonly collectors: readonly DirectoryCollector[];
  private requests: RequestMultiplexer | undefined;
  /** The numbers of the tasks whose evicted artifacts no leader has heard of yet. */
  private readonly evicted = new Set<number>();
  private askedEpoch: number | undefined;
  private askAtUptimeMs = 0;
  private askedAtUptimeMs = 0;

  constructor(deps: RetentionDeps, findShortage: () => Shortage | undefined) {
    this.deps = deps;
    this.findShortage = findShortage;
    this.collectors = [deps.sandboxes, deps.artifacts].filter((one) => one !== undefined);
  }

  /** Called periodically. A new leader is asked at once, because it needs the agents' clocks. */
  askIfDue(): void {
    const { clock, subjects, registration, keptMs } = this.deps;
    const { agentId, epoch, currentMaster } = registration;
    if (currentMaster === undefined) return;
    const isDue =
      clock.uptimeMs() >= this.askAtUptimeMs ||
      (clock.uptimeMs() >= this.askedAtUptimeMs + RECLAIM_PAUSE_MS && this.findShortage());
    if (epoch === this.askedEpoch && !isDue) return;
    this.askedAtUptimeMs = clock.uptimeMs();
    this.askedEpoch = epoch;
    this.askAtUptimeMs = clock.uptimeMs() + Math.min(ASK_INTERVAL_MS, keptMs);
    const trustedClock = getTrustedClock(this.deps);
    const evicted = [...this.evicted].slice(0, EVICTIONS_MAX);
    const signature = this.deps.seal.signAttempt(agentId);
    const request = pack({ agentId, signature, keptMs, clock: trustedClock.report(), evicted });
    this.requests ??= new RequestMultiplexer(this.deps);
    this.requests.request(subjects.agentRequest('use'), request, ASK_TIMEOUT_MS, (outcome) => {
      if (outcome.kind !== 'reply') return;
      const reply = outcome.value as unknown as UseReply;
      for (const number of evicted) this.evicted.delete(number);
      trustedClock.onReport('leader', reply.clock);
      const oldestMs = Math.min(reply.nowMs, trustedClock.nowMs()) - keptMs;
      for (const collector of this.collectors)
        if (collector.expire(oldestMs, reply)) this.askAtUptimeMs = 0;
      // Without a time, the leader does not know all that is in use.
      const shortage = reply.nowMs > 0 && this.findShortage();
      if (shortage) this.reclaimDisk(shortage);
    });
  }

  /** Deletes unused directories early. */
  private reclaimDisk(shortage: Shortage): void {
    const { log, artifacts } = this.deps;
    for (const collector of this.collectors) {
      const names = collector.evict(shortage.missingBytes, shortage.isUrgent);
      if (names.length === 0) continue;
      const kind = collector === artifacts ? 'artifacts' : 'sandboxes';
      log.warn(`disk space is low: removed ${kind} early`, { removed: names.length, ...shortage });
      if (collector === artifacts)
        for (const name of names) this.evicted.add(parseSubmission(name)!.number);
      // The next call sees whether that was enough.
      return;
    }
  }
}
