/**
 * Exponential offer backoff for frameworks that let offers time out, so that they do not block
 * resources. Answering an offer ends the backoff. A request or revive ends the current pause, but
 * only once.
 */
import type { FrameworkId } from '#protocol/core/ids.ts';
import type { Clock, Logger } from '../../ports/actor.ts';
import type { Framework } from '../model/framework.ts';
import type { Allocator } from '../scheduling/allocator/allocator.ts';

const FIRST_PAUSE_MS = 5_000;
/** Some frameworks ignore offers until they have work, and should then get one soon. */
const PAUSE_MAX_MS = 60_000;

interface Pause {
  readonly framework: Framework;
  readonly lengthMs: number;
  /** Monotonic end of the pause; undefined once it is over. */
  untilMs: number | undefined;
  /** The framework has asked for offers since it last answered one. */
  hasRequested: boolean;
}

export class OfferBackoff {
  private readonly deps: {
    readonly clock: Clock;
    readonly log: Logger;
    readonly allocator: Pick<Allocator, 'activateFramework' | 'deactivateFramework'>;
  };
  /** Frameworks that have not answered since an offer timed out. */
  private readonly byFramework = new Map<FrameworkId, Pause>();

  constructor(deps: OfferBackoff['deps']) {
    this.deps = deps;
  }

  /** Call when offers to the framework have timed out. */
  begin(framework: Framework): void {
    const { clock, log, allocator } = this.deps;
    const before = this.byFramework.get(framework.id);
    const lengthMs =
      before === undefined ? FIRST_PAUSE_MS : Math.min(PAUSE_MAX_MS, 2 * before.lengthMs);
    const untilMs = clock.monotonicMs() + lengthMs;
    const hasRequested = before?.hasRequested ?? false;
    this.byFramework.set(framework.id, { framework, lengthMs, untilMs, hasRequested });
    log.info('framework does not answer offers; backing off', {
      frameworkId: framework.id,
      seconds: lengthMs / 1000,
    });
    allocator.deactivateFramework(framework.id);
  }

  /** Whether an offer has timed out and the framework has answered none since. */
  isUnresponsive({ id }: Framework): boolean {
    return this.byFramework.has(id);
  }

  /** Call when the framework answers an offer, even a rescinded one. */
  onOfferAnswered({ id }: Framework): void {
    const pause = this.byFramework.get(id);
    if (pause === undefined) return;
    this.byFramework.delete(id);
    this.resume(pause);
  }

  /**
   * Call when the framework asks for offers. Only its first request since it last answered an offer
   * ends a pause.
   */
  onOffersRequested({ id }: Framework): void {
    const pause = this.byFramework.get(id);
    if (pause === undefined || pause.hasRequested) return;
    pause.hasRequested = true;
    this.resume(pause);
  }

  /** During a pause, this explanation overrides all others. */
  explain({ id }: Framework): { readonly summary?: string } {
    const untilMs = this.byFramework.get(id)?.untilMs;
    if (untilMs === undefined) return {};
    const seconds = Math.ceil((untilMs - this.deps.clock.monotonicMs()) / 1000);
    return {
      summary: `the framework has left offers unanswered: it gets none for ${seconds} seconds, or until it answers one`,
    };
  }

  tick(): void {
    const nowMs = this.deps.clock.monotonicMs();
    for (const pause of this.byFramework.values())
      if (pause.framework.isTornDown) this.byFramework.delete(pause.framework.id);
      else if (pause.untilMs !== undefined && pause.untilMs <= nowMs) this.resume(pause);
  }

  private resume(pause: Pause): void {
    if (pause.untilMs === undefined) return;
    pause.untilMs = undefined;
    // The framework may have suppressed offers or disconnected meanwhile.
    if (pause.framework.isActive) this.deps.allocator.activateFramework(pause.framework.id);
  }
}
