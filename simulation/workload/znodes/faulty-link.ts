/**
 * A bad link between one client and NATS, which loses and duplicates messages and is often down for
 * a moment. The quorum and the other clients keep working, so the client has changes to miss.
 */
import type { Delivery, Transport } from '#actors/ports/actor.ts';
import type { SessionOptions } from './api-session.ts';

export class FaultyLink {
  readonly transport: Transport;
  /** Sees each message that reaches the client. */
  onDelivered: ((delivery: Delivery) => void) | undefined;
  /** Sees each message that the client sends. */
  onSent: Transport['publish'] | undefined;
  private readonly options: SessionOptions;
  private readonly connectionHandlers: ((isConnected: boolean) => void)[] = [];
  private isDown = false;

  constructor(options: SessionOptions) {
    const { ports, random, absences } = options;
    const { transport, clock } = ports;
    const drawFault = (chances: readonly number[]) => {
      const chance = random.pick(chances);
      return () => absences.isActive && random.chance(chance);
    };
    const losesRequest = drawFault([0, 0, 0.05]);
    const repeatsRequest = drawFault([0, 0.05, 0.3]);
    this.options = options;
    this.transport = {
      ...transport,
      isConnected: () => !this.isDown && transport.isConnected(),
      onConnection: (handler) => {
        this.connectionHandlers.push(handler);
        transport.onConnection(handler);
      },
      publish: (...message) => {
        this.onSent?.(...message);
        if (this.isDown || losesRequest()) return;
        transport.publish(...message);
        if (repeatsRequest())
          clock.after(random.pick([1, 30, 300]) * random.next(), () =>
            transport.publish(...message),
          );
      },
      subscribe: (subject, handler, more) => {
        // Replies and events have separate subscriptions, and so differ in their losses.
        const loses = drawFault([0, 0.05, 0.2]);
        const deliver = (delivery: Delivery) => {
          if (this.isDown || loses()) return;
          this.onDelivered?.(delivery);
          handler(delivery);
        };
        return transport.subscribe(subject, deliver, more);
      },
    };
  }

  interrupt(): void {
    const { ports, random } = this.options;
    if (this.isDown) return;
    this.setDown(true);
    ports.clock.after(random.pick([5, 100]) * random.next(), () => this.setDown(false));
  }

  private setDown(isDown: boolean): void {
    this.isDown = isDown;
    for (const handler of this.connectionHandlers) handler(this.transport.isConnected());
  }
}
