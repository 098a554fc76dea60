/**
 * Decides when output and artifacts are deleted (docs/design/tasks.md#retention). The agent deletes
 * only upon a leader's reply that says what is in use. Without one, all is kept.
 */

import { pack } from '#protocol/core/codec.ts';
import type { Subjects } from '#protocol/nats/subjects.ts';
import type { UseReply } from '#protocol/tasks/in-use.ts';
import { RequestMultiplexer } from '../../client/request-multiplexer.ts';
import { getTrustedClock } from '../../core/retention-clock.ts';
import type { Ports } from '../../ports/actor.ts';
import type { Seal } from '../../shared/auth/seal.ts';
import type { Registration } from '../master/registration.ts';
import type { DirectoryCollector } from './sandbox-gc.ts';

const ASK_INTERVAL_MS = 60_000;
const ASK_TIMEOUT_MS = 5_000;

export interface RetentionDeps extends Ports {
  readonly seal: Seal;
  readonly subjects: Subjects;
  readonly registration: Pick<Registration, 'agentId' | 'epoch' | 'currentMaster'>;
  readonly sandboxes: DirectoryCollector;
  readonly artifacts: DirectoryCollector | undefined;
  readonly keptMs: number;
}

export class Retention {
  private readonly deps: RetentionDeps;
  private readonly collectors: readonly DirectoryCollector[];
  private requests: RequestMultiplexer | undefined;
  private askedEpoch: number | undefined;
  private askAtUptimeMs = 0;

  constructor(deps: RetentionDeps) {
    this.deps = deps;
    this.collectors = [deps.sandboxes, deps.artifacts].filter((one) => one !== undefined);
  }

  /** Called periodically. A new leader is asked at once, because it needs the agents' clocks. */
  askIfDue(): void {
    const { clock, subjects, registration, keptMs } = this.deps;
    const { agentId, epoch, currentMaster } = registration;
    if (currentMaster === undefined) return;
    if (epoch === this.askedEpoch && clock.uptimeMs() < this.askAtUptimeMs) return;
    this.askedEpoch = epoch;
    this.askAtUptimeMs = clock.uptimeMs() + Math.min(ASK_INTERVAL_MS, keptMs);
    const trustedClock = getTrustedClock(this.deps);
    const signature = this.deps.seal.signAttempt(agentId);
    // A master of release 1.5 requires `evicted`.
    const request = pack({ agentId, signature, keptMs, clock: trustedClock.report(), evicted: [] });
    this.requests ??= new RequestMultiplexer(this.deps);
    this.requests.request(subjects.agentRequest('use'), request, ASK_TIMEOUT_MS, (outcome) => {
      if (outcome.kind !== 'reply') return;
      const reply = outcome.value as unknown as UseReply;
      trustedClock.onReport('leader', reply.clock);
      const oldestMs = Math.min(reply.nowMs, trustedClock.nowMs()) - keptMs;
      for (const collector of this.collectors)
        if (collector.expire(oldestMs, reply)) this.askAtUptimeMs = 0;
    });
  }
}
