/**
 * Frameworks that leave offers unanswered: they get none for a while, each time for twice as long, so that others have
 * what they would only keep. Whoever answers an offer is offered everything again at once; so is, for one time, who asks
 * for some.
 */
import type { FrameworkId } from '../../../../protocol/core/ids.ts';
import type { Clock, Logger } from '../../../ports/actor.ts';
import type { Allocator } from '../../scheduling/allocator/allocator.ts';
import type { Framework } from '../framework.ts';

const FIRST_PAUSE_MS = 5_000;
/** Some take no notice of offers until they have work: those are to get one soon. */
const PAUSE_MAX_MS = 60_000;

interface Pause {
  readonly framework: Framework;
  readonly lengthMs: number;
  /** Monotonic; undefined once it is over. */
  untilMs: number | undefined;
  /** It has asked for offers since it last answered one. */
  hasAsked: boolean;
}

export class Pauses {
  private readonly parts: {
    readonly clock: Clock;
    readonly log: Logger;
    readonly allocator: Pick<Allocator, 'activateFramework' | 'deactivateFramework'>;
  };
  /** Of those that have not answered since. */
  private readonly pauses = new Map<FrameworkId, Pause>();

  constructor(parts: Pauses['parts']) {
    this.parts = parts;
  }

  /** Offers of it were taken back because nobody has answered. */
  begin(framework: Framework): void {
    const { clock, log, allocator } = this.parts;
    const before = this.pauses.get(framework.id);
    const lengthMs =
      before === undefined ? FIRST_PAUSE_MS : Math.min(PAUSE_MAX_MS, 2 * before.lengthMs);
    const untilMs = clock.monotonicMs() + lengthMs;
    const hasAsked = before?.hasAsked ?? false;
    this.pauses.set(framework.id, { framework, lengthMs, untilMs, hasAsked });
    log.info('framework leaves offers unanswered: it gets none for a while', {
      frameworkId: framework.id,
      seconds: lengthMs / 1000,
    });
    allocator.deactivateFramework(framework.id);
  }

  /** It has let an offer lapse, and answered none since. */
  isSilent({ id }: Framework): boolean {
    return this.pauses.has(id);
  }

  /** It has answered an offer, maybe one that was taken back. */
  answered({ id }: Framework): void {
    const pause = this.pauses.get(id);
    if (pause === undefined) return;
    this.pauses.delete(id);
    this.goOn(pause);
  }

  /** There is work for it now. Who asks again and again and answers nothing is not believed twice. */
  asked({ id }: Framework): void {
    const pause = this.pauses.get(id);
    if (pause === undefined || pause.hasAsked) return;
    pause.hasAsked = true;
    this.goOn(pause);
  }

  /** While it gets no offers that says more than anything else. */
  explain({ id }: Framework): { readonly why?: string } {
    const untilMs = this.pauses.get(id)?.untilMs;
    if (untilMs === undefined) return {};
    const seconds = Math.ceil((untilMs - this.parts.clock.monotonicMs()) / 1000);
    return {
      why: `the framework has left offers unanswered: it gets none for ${seconds} seconds, or until it answers one`,
    };
  }

  tick(): void {
    const nowMs = this.parts.clock.monotonicMs();
    for (const pause of this.pauses.values())
      if (pause.framework.isTornDown) this.pauses.delete(pause.framework.id);
      else if (pause.untilMs !== undefined && pause.untilMs <= nowMs) this.goOn(pause);
  }

  private goOn(pause: Pause): void {
    if (pause.untilMs === undefined) return;
    pause.untilMs = undefined;
    // Maybe it has suppressed offers meanwhile, or has gone.
    if (pause.framework.isActive) this.parts.allocator.activateFramework(pause.framework.id);
  }
}
