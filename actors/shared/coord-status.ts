/**
 * Queries the status of all coords (scatter-gather): broadcasts one request and collects the
 * replies for `gatherMs`.
 */

import { type CoordReport, listSilentCoords } from '#protocol/cluster/health.ts';
import { record, text } from '#protocol/core/checks.ts';
import { decode, encode } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Subjects } from '#protocol/nats/subjects.ts';
import type { Delivery, Ports, Subscription, Timer } from '../ports/actor.ts';

const isProblemText = record({ message: text(1_000), remedy: text(1_000) });

export interface CoordStatusDeps extends Pick<Ports, 'clock' | 'log' | 'transport'> {
  readonly subjects: Subjects;
  readonly gatherMs: number;
  /** Ends a query once all members have replied. It may then miss a coord that has yet to join. */
  readonly endsEarly?: boolean;
}

export class CoordStatusCollector {
  private readonly deps: CoordStatusDeps;
  private readonly inbox: string;
  private readonly subscription: Subscription;
  private handlers: ((coords: readonly CoordReport[]) => void)[] = [];
  private replies = new Map<number, CoordReport>();
  private timer: Timer | undefined;
  private isEnded = false;

  /** `token` makes the inbox unique to this collector. */
  constructor(deps: CoordStatusDeps, token: string) {
    this.deps = deps;
    this.inbox = `${deps.transport.inbox}.coords-${token}`;
    this.subscription = deps.transport.subscribe(this.inbox, (delivery) => this.receive(delivery));
  }

  /** A call during a running query shares the result of that query. */
  query(handler: (coords: readonly CoordReport[]) => void): void {
    this.handlers.push(handler);
    if (this.handlers.length > 1) return;
    this.replies = new Map();
    const { transport, subjects, clock, gatherMs } = this.deps;
    this.timer = clock.after(gatherMs, () => this.finishQuery());
    transport.publish(subjects.quorumState(), encode({}, 'msgpack'), { reply: this.inbox });
  }

  end(): void {
    this.isEnded = true;
    this.subscription.unsubscribe();
  }

  private finishQuery(): void {
    if (this.isEnded) return;
    this.timer?.cancel();
    const coords = [...this.replies.values()].sort((a, b) => a.id - b.id);
    const { handlers } = this;
    this.handlers = [];
    for (const handler of handlers) handler(coords);
  }

  private receive({ payload }: Delivery): void {
    // NATS sends an empty message if no coord is connected.
    if (payload.length > 0) this.record(payload);
    if (this.deps.endsEarly && (payload.length === 0 || this.isComplete())) this.finishQuery();
  }

  /** A coord that does not serve may have an outdated list of members, or none. */
  private isComplete(): boolean {
    const coords = [...this.replies.values()];
    return coords.some(({ isServing }) => isServing) && listSilentCoords(coords).length === 0;
  }

  private record(payload: Uint8Array): void {
    try {
      const reply = decode(payload).value as unknown as CoordReport;
      const { id, role, ballot, decidedUpTo, zxid, isServing, members, observers, version } = reply;
      // A client can name this inbox as the reply subject of any other request.
      if (typeof id !== 'number' || !Array.isArray(members) || !Array.isArray(observers)) return;
      this.replies.set(id, {
        id,
        role,
        ballot,
        decidedUpTo,
        zxid,
        isServing,
        members,
        observers,
        version,
        ...(reply.requiresLogin && { requiresLogin: true }),
        ...(isProblemText(reply.dataWarning) && { dataWarning: reply.dataWarning }),
        ...(isProblemText(reply.sessionWarning) && { sessionWarning: reply.sessionWarning }),
        ...(reply.clientAddress && { clientAddress: reply.clientAddress }),
      });
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      this.deps.log.warn('malformed status reply from a coord', { error: error.message });
    }
  }
}
