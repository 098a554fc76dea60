/** A member's part in the queues from which requests without a holder are shared out: taken while it is of use there. */
import { descriptionOf, queues, type Subjects } from '../../../../protocol/nats/subjects.ts';
import {
  sessionRequests,
  type ZnodeRequestName,
  znodeRequests,
} from '../../../../protocol/znodes/znode-api.ts';
import type { Delivery, Endpoint, Ports, Subscription } from '../../../ports/actor.ts';
import type { Standing } from '../doors.ts';
import type { SessionRequestName } from './validation.ts';

export interface OfferingOptions {
  readonly ports: Ports;
  readonly subjects: Subjects;
  /** Of no use for so long it withdraws: longer than an election takes. */
  readonly withdrawAfterMs: number;
  readonly znodeRequest: (name: ZnodeRequestName, delivery: Delivery) => void;
  readonly sessionRequest: (name: SessionRequestName, delivery: Delivery) => void;
}

const znodeNames = Object.keys(znodeRequests) as ZnodeRequestName[];
const sessionNames = Object.keys(sessionRequests) as SessionRequestName[];

export class Offering {
  private readonly options: OfferingOptions;
  private offered: Subscription[] = [];
  /** Of what is offered no more: those that may still bring a request. */
  private draining = 0;
  private uselessSinceMs: number | undefined;
  private isOver = false;

  constructor(options: OfferingOptions) {
    this.options = options;
  }

  get isOffered(): boolean {
    return this.offered.length > 0;
  }

  /** Of what was offered before nothing more will come. */
  get isDrained(): boolean {
    return this.draining === 0;
  }

  /** A member that is cut off must not take a share of the requests. */
  sweep(standing: Standing): void {
    if (this.isOver) return;
    const { ports, withdrawAfterMs } = this.options;
    const nowMs = ports.clock.monotonicMs();
    if (standing === 'ready' || (standing === 'lagging' && this.isOffered)) {
      this.uselessSinceMs = undefined;
      if (!this.isOffered) this.offer();
      return;
    }
    this.uselessSinceMs ??= nowMs;
    if (this.isOffered && nowMs - this.uselessSinceMs >= withdrawAfterMs) {
      ports.log.warn('requests no longer taken', { standing });
      this.withdraw();
    }
  }

  /** For good. */
  end(): void {
    this.isOver = true;
    this.withdraw();
  }

  private offer(): void {
    const { ports, subjects, znodeRequest, sessionRequest } = this.options;
    ports.log.info('requests taken');
    for (const name of znodeNames)
      this.serve(
        {
          service: 'mesozoo-znodes',
          name: name.replace('.', '-'),
          subject: subjects.znode(name),
          description: descriptionOf(`znode.${name}`),
          schema: znodeRequests[name],
        },
        (delivery) => znodeRequest(name, delivery),
      );
    for (const name of sessionNames)
      this.serve(
        {
          service: 'mesozoo-sessions',
          name,
          subject: subjects.session(name),
          description: descriptionOf(`session.${name}`),
          schema: sessionRequests[name],
        },
        (delivery) => sessionRequest(name, delivery),
      );
  }

  private serve(endpoint: Omit<Endpoint, 'queue'>, handler: (delivery: Delivery) => void): void {
    const { transport } = this.options.ports;
    this.offered.push(transport.serve({ ...endpoint, queue: queues.coords }, handler));
  }

  /** What the queue has given to this member is still answered here: nobody else gets it. */
  private withdraw(): void {
    for (const subscription of this.offered) {
      this.draining += 1;
      subscription.drain(() => {
        this.draining -= 1;
      });
    }
    this.offered = [];
  }
}
