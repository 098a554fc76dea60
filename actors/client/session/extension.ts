/**
 * Asks the quorum to expire the session later while this process observes pauses
 * (docs/design/actors.md#busy-hosts).
 *
 * A paused process cannot answer, so it states its request beforehand, as one NATS subscription for
 * each step of the extension. The leader probes these subjects when the session is about to expire
 * (actors/coord/sessions/expiry.ts). The subscriptions end with the connection, so the session of a
 * killed process is not extended.
 */
import type { SessionId } from '#protocol/core/ids.ts';
import type { Subjects } from '#protocol/nats/subjects.ts';
import { LocalHealth } from '../../core/local-health.ts';
import { sessionExtension } from '../../core/session-margins.ts';
import type { Ports, Subscription } from '../../ports/actor.ts';

const { stepMs, stepsMax } = sessionExtension;
/**
 * A master's longest turn, with a garbage collection, takes many times the cpu time of a usual one,
 * and a busy host stretches both alike.
 */
const FACTOR = 20;

export class SessionExtension {
  private readonly ports: Pick<Ports, 'clock' | 'log' | 'transport'>;
  private readonly subjects: Subjects;
  private readonly health = new LocalHealth({ factor: FACTOR, allowanceMaxMs: stepsMax * stepMs });
  private readonly steps: Subscription[] = [];

  constructor(ports: Pick<Ports, 'clock' | 'log' | 'transport'>, subjects: Subjects) {
    this.ports = ports;
    this.subjects = subjects;
  }

  get requestedMs(): number {
    return this.steps.length * stepMs;
  }

  /** Records how late a timer or a reply was, and adjusts the request. */
  update(session: SessionId, latenessMs: number): void {
    const { clock, log, transport } = this.ports;
    const nowMs = clock.monotonicMs();
    this.health.record(latenessMs, nowMs);
    const count = Math.round(this.health.getAllowanceMs(nowMs) / stepMs);
    if (count > this.steps.length)
      log.info('pause observed: session extended', {
        pauseMs: Math.round(latenessMs),
        extensionMs: count * stepMs,
      });
    while (this.steps.length > count) this.steps.pop()!.unsubscribe();
    while (this.steps.length < count) {
      const subject = this.subjects.sessionExtension(session, this.steps.length + 1);
      this.steps.push(transport.subscribe(subject, () => undefined));
    }
  }

  /** Called when the session has ended. The observed pauses still count for the next one. */
  withdraw(): void {
    for (const step of this.steps.splice(0)) step.unsubscribe();
  }
}
