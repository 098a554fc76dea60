/** The operators' mutes of problems. */
import type { Mute } from '#protocol/cluster/alert-api.ts';
import type { Clock } from '../../ports/actor.ts';

/** By this much, our clock may be behind the one by which a mute was set. */
const MUTE_SKEW_MS = 86_400_000;

export type Selector = Pick<Mute, 'code' | 'object'>;

export class Mutes {
  private readonly clock: Clock;
  /** Includes those that have expired since the last change. */
  private all: readonly Mute[] = [];

  constructor(clock: Clock) {
    this.clock = clock;
  }

  load(mutes: readonly Mute[]): void {
    this.all = mutes;
  }

  list(): Mute[] {
    const nowMs = this.clock.wallMs();
    // A mute that was set while the clock was years ahead must not last for those years.
    return this.all.filter(
      ({ fromMs, untilMs }) => fromMs - MUTE_SKEW_MS < nowMs && nowMs < untilMs,
    );
  }

  /** Returns the wall time until which the problem is muted, if it is. */
  findEndMs(problem: Selector): number | undefined {
    const mutes = this.list().filter((mute) => covers(mute, problem));
    return mutes.length === 0 ? undefined : Math.max(...mutes.map(({ untilMs }) => untilMs));
  }
}

export function covers({ code, object }: Selector, other: Selector): boolean {
  return code === other.code && (object === undefined || object === other.object);
}
