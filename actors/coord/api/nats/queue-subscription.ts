/**
 * This coord's subscriptions to the NATS queue group that distributes requests among the coords. It
 * is subscribed only while it can serve them.
 */

import type { Delivery, Endpoint, Ports, Subscription } from '#actors/ports/actor.ts';
import { describeSubject } from '#protocol/nats/subject-table.ts';
import { queues, type Subjects } from '#protocol/nats/subjects.ts';
import {
  sessionRequests,
  type ZnodeRequestName,
  znodeRequests,
} from '#protocol/znodes/znode-api.ts';
import type { Readiness } from '../client-api.ts';
import type { SessionRequestName } from './validation.ts';

export interface QueueSubscriptionOptions {
  readonly ports: Ports;
  readonly subjects: Subjects;
  /**
   * The coord unsubscribes after being unavailable for this long. Should be longer than an
   * election.
   */
  readonly withdrawAfterMs: number;
  readonly onZnodeRequest: (name: ZnodeRequestName, delivery: Delivery) => void;
  readonly onSessionRequest: (name: SessionRequestName, delivery: Delivery) => void;
}

const znodeNames = Object.keys(znodeRequests) as ZnodeRequestName[];
const sessionNames = Object.keys(sessionRequests) as SessionRequestName[];

export class QueueSubscription {
  private readonly options: QueueSubscriptionOptions;
  private subscriptions: Subscription[] = [];
  /** Number of subscriptions that are draining and may still deliver a request. */
  private draining = 0;
  private unavailableSinceMs: number | undefined;
  private isEnded = false;

  constructor(options: QueueSubscriptionOptions) {
    this.options = options;
  }

  get isSubscribed(): boolean {
    return this.subscriptions.length > 0;
  }

  /** True when no ended subscription can deliver another request. */
  get isDrained(): boolean {
    return this.draining === 0;
  }

  /**
   * Subscribes or unsubscribes according to readiness: a partitioned coord must not receive a share
   * of the requests.
   */
  sweep(readiness: Readiness): void {
    if (this.isEnded) return;
    const { ports, withdrawAfterMs } = this.options;
    const nowMs = ports.clock.monotonicMs();
    // A `lagging` coord has a leader, but is fetching entries that it has missed. It can still
    // serve, so it stays subscribed. But it subscribes only once it has caught up.
    if (readiness === 'ready' || (readiness === 'lagging' && this.isSubscribed)) {
      this.unavailableSinceMs = undefined;
      if (!this.isSubscribed) this.subscribe();
      return;
    }
    this.unavailableSinceMs ??= nowMs;
    if (this.isSubscribed && nowMs - this.unavailableSinceMs >= withdrawAfterMs) {
      ports.log.warn('stopped accepting requests', { readiness });
      this.unsubscribe();
    }
  }

  /** Unsubscribes permanently. */
  end(): void {
    this.isEnded = true;
    this.unsubscribe();
  }

  private subscribe(): void {
    const { ports, subjects, onZnodeRequest, onSessionRequest } = this.options;
    ports.log.info('accepting requests');
    for (const name of znodeNames)
      this.serve(
        {
          service: 'mesozoo-znodes',
          name: name.replace('.', '-'),
          subject: subjects.znode(name),
          description: describeSubject(`znode.${name}`),
          schema: znodeRequests[name],
        },
        (delivery) => onZnodeRequest(name, delivery),
      );
    for (const name of sessionNames)
      this.serve(
        {
          service: 'mesozoo-sessions',
          name,
          subject: subjects.session(name),
          description: describeSubject(`session.${name}`),
          schema: sessionRequests[name],
        },
        (delivery) => onSessionRequest(name, delivery),
      );
  }

  private serve(endpoint: Omit<Endpoint, 'queue'>, handler: (delivery: Delivery) => void): void {
    const { transport } = this.options.ports;
    this.subscriptions.push(transport.serve({ ...endpoint, queue: queues.coords }, handler));
  }

  /**
   * Drains the subscriptions. Requests that NATS has already routed here must still be answered,
   * because no other coord receives them.
   */
  private unsubscribe(): void {
    for (const subscription of this.subscriptions) {
      this.draining += 1;
      subscription.drain(() => {
        this.draining -= 1;
      });
    }
    this.subscriptions = [];
  }
}
