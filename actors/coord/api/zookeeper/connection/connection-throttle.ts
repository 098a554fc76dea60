/**
 * ZooKeeper's BlueThrottle: a token bucket for new and resumed sessions. A client is rejected if
 * there are too few tokens. If a freeze time is set, clients are also dropped at random before the
 * bucket is empty (the BLUE algorithm). The drop probability rises each time the bucket is found
 * empty, so that the same clients do not always lose.
 */
import type { Clock, Random } from '#actors/ports/actor.ts';
import type { ConnectionThrottleSettings } from '../config/settings.ts';

export class ConnectionThrottle {
  private readonly settings: ConnectionThrottleSettings;
  private readonly clock: Clock;
  private readonly random: Random;
  private tokens: number;
  private filledMs: number;
  private adjustedMs: number;
  private dropChance = 0;

  constructor(settings: ConnectionThrottleSettings, clock: Clock, random: Random) {
    this.settings = settings;
    this.clock = clock;
    this.random = random;
    this.tokens = settings.tokensMax;
    this.filledMs = clock.monotonicMs();
    this.adjustedMs = this.filledMs;
  }

  /** Returns whether the client is admitted, and if so takes its tokens. */
  admits(isRenewal: boolean): boolean {
    const nowMs = this.clock.monotonicMs();
    this.fill(nowMs);
    if (this.isDropped(nowMs)) return false;
    const weight = isRenewal ? this.settings.renewWeight : this.settings.openWeight;
    if (this.tokens < weight) return false;
    this.tokens -= weight;
    return true;
  }

  private fill(nowMs: number): void {
    const { fillTimeMs, fillCount, tokensMax } = this.settings;
    const passedMs = nowMs - this.filledMs;
    if (passedMs <= fillTimeMs) return;
    const added = Math.floor((passedMs * fillCount) / fillTimeMs);
    this.tokens = Math.min(this.tokens + added, tokensMax);
    this.filledMs = nowMs;
  }

  private isDropped(nowMs: number): boolean {
    const { freezeMs, tokensMax, decreaseRatio, dropIncrease, dropDecrease } = this.settings;
    if (freezeMs === undefined) return false;
    if (nowMs - this.adjustedMs > freezeMs) {
      const taken = tokensMax - this.tokens;
      if (this.tokens === 0) this.dropChance = Math.min(1, this.dropChance + dropIncrease);
      else if (taken <= Math.round(tokensMax * decreaseRatio))
        this.dropChance = Math.max(0, this.dropChance - dropDecrease);
      this.adjustedMs = nowMs;
    }
    return this.random.next() < this.dropChance;
  }
}
