/**
 * Asks NATS whether the client of a silent session wants a step of extension
 * (actors/client/session/extension.ts). The client never replies; NATS answers "no responders" if
 * it has not asked for that step, or is no longer connected.
 */
import type { SessionId } from '#protocol/core/ids.ts';
import type { Subjects } from '#protocol/nats/subjects.ts';
import type { Subscription, Transport } from '../../ports/actor.ts';

const NO_RESPONDERS = 503;
const EMPTY = new Uint8Array(0);

export class ExtensionProbe {
  private readonly transport: Transport;
  private readonly subjects: Subjects;
  private readonly prefix: string;
  private readonly subscription: Subscription;

  constructor(
    transport: Transport,
    subjects: Subjects,
    onDeclined: (session: SessionId, step: number) => void,
  ) {
    this.transport = transport;
    this.subjects = subjects;
    this.prefix = `${transport.inbox}.extension.`;
    this.subscription = transport.subscribe(`${this.prefix}*.*`, ({ subject, status }) => {
      if (status !== NO_RESPONDERS) return;
      const [session, step] = subject.slice(this.prefix.length).split('.');
      onDeclined(session as SessionId, Number(step));
    });
  }

  send(session: SessionId, step: number): void {
    const reply = `${this.prefix}${session}.${step}`;
    this.transport.publish(this.subjects.sessionExtension(session, step), EMPTY, { reply });
  }

  stop(): void {
    this.subscription.unsubscribe();
  }
}
