/**
 * Queries the status of all coords (scatter-gather): broadcasts one request and collects the
 * replies for `gatherMs`.
 */

import type { ClusterState } from '../../../protocol/cluster/cluster-api.ts';
import { decode, encode } from '../../../protocol/core/codec.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { Subjects } from '../../../protocol/nats/subjects.ts';
import type { Clock, Delivery, Logger, Subscription, Transport } from '../../ports/actor.ts';

type CoordView = ClusterState['coords'][number];

export interface CoordStatusDeps {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly log: Logger;
  readonly subjects: Subjects;
  readonly gatherMs: number;
}

export class CoordStatusCollector {
  private readonly deps: CoordStatusDeps;
  private readonly inbox: string;
  private readonly subscription: Subscription;
  private handlers: ((coords: readonly CoordView[]) => void)[] = [];
  private replies = new Map<number, CoordView>();
  private isEnded = false;

  /** `token` makes the inbox unique to one leadership. */
  constructor(deps: CoordStatusDeps, token: string) {
    this.deps = deps;
    this.inbox = `${deps.transport.inbox}.coords-${token}`;
    this.subscription = deps.transport.subscribe(this.inbox, (delivery) => this.receive(delivery));
  }

  /** A call during a running query shares the result of that query. */
  query(handler: (coords: readonly CoordView[]) => void): void {
    this.handlers.push(handler);
    if (this.handlers.length > 1) return;
    this.replies = new Map();
    const { transport, subjects, clock, gatherMs } = this.deps;
    transport.publish(subjects.quorumState(), encode({}, 'msgpack'), { reply: this.inbox });
    clock.after(gatherMs, () => this.finishQuery());
  }

  end(): void {
    this.isEnded = true;
    this.subscription.unsubscribe();
  }

  private finishQuery(): void {
    if (this.isEnded) return;
    const coords = [...this.replies.values()].sort((a, b) => a.id - b.id);
    const { handlers } = this;
    this.handlers = [];
    for (const handler of handlers) handler(coords);
  }

  private receive({ payload }: Delivery): void {
    if (payload.length === 0) return;
    try {
      const { id, role, ballot, decidedUpTo, zxid } = decode(payload).value as unknown as CoordView;
      if (typeof id === 'number') this.replies.set(id, { id, role, ballot, decidedUpTo, zxid });
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      this.deps.log.warn('malformed status reply from a coord', { error: error.message });
    }
  }
}
