/**
 * Relays between the leading master and the workers on this host (docs/design/calls.md#the-protocol).
 * No result is checkpointed: a worker outlives the agent, and resends its results on a new connection.
 */

import type { MasterMessages } from '#protocol/agents/messages.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { DAY_SECONDS, MIB } from '#protocol/core/units.ts';
import type { WorkerEnd, WorkerReport } from '#protocol/tasks/calls/worker-messages.ts';
import { splitReport } from '#protocol/tasks/calls/worker-reports.ts';
import type { Clock, Logger, Timer } from '../../ports/actor.ts';
import type { Pipe, PipeHandlers } from '../../ports/processes.ts';
import { WorkerLink } from './worker-link.ts';

/** The master may be unreachable for long, and a call whose result is gone fails or runs again. */
export const ENDED_KEPT_MS = DAY_SECONDS * 1000;
/** For the results of all workers that have ended. Those that have ended first lose theirs first. */
export const ENDED_BYTES_MAX = 256 * MIB;

export interface CallRelayDeps {
  readonly clock: Pick<Clock, 'monotonicMs' | 'after'>;
  readonly log: Logger;
  readonly isLive: (attemptId: AttemptId) => boolean;
  readonly getEnd: (attemptId: AttemptId) => WorkerEnd | undefined;
  /** Connects to the socket of a live attempt. */
  readonly connect: (attemptId: AttemptId, handlers: PipeHandlers) => Pipe;
  /** The report fits into a message. */
  readonly send: (attemptId: AttemptId, report: WorkerReport) => void;
}

export class CallRelay {
  private readonly deps: CallRelayDeps;
  private readonly links = new Map<AttemptId, WorkerLink>();
  /** The links of attempts that have ended, in that order. */
  private readonly expiries = new Map<AttemptId, Timer>();

  constructor(deps: CallRelayDeps) {
    this.deps = deps;
  }

  receive({ attemptId, ...order }: Omit<MasterMessages['calls'], 'type' | 'masterId'>): void {
    if (!this.deps.isLive(attemptId)) {
      this.links.get(attemptId)?.acknowledge(order);
      this.reportEnd(attemptId);
      return;
    }
    const link = this.links.getOrInsertComputed(attemptId, () => this.createLink(attemptId));
    link.acknowledge(order);
    if (order.isPoll) link.resendOverdue();
    // If the worker does not listen yet, this order is lost, and the next one tries again.
    if (!link.isConnected) link.connect((handlers) => this.deps.connect(attemptId, handlers));
    link.forward(order);
  }

  onAttemptEnded(attemptId: AttemptId): void {
    const link = this.links.get(attemptId);
    if (link === undefined) return;
    const expiry = this.deps.clock.after(ENDED_KEPT_MS, () => this.remove(attemptId));
    this.expiries.set(attemptId, expiry);
    this.removeIfDone(attemptId);
    const ended = [...this.expiries.keys()];
    let bytes = 0;
    for (const id of ended.reverse()) {
      bytes += this.links.get(id)!.keptBytes;
      if (bytes > ENDED_BYTES_MAX) this.remove(id);
    }
  }

  stop(): void {
    for (const attemptId of this.links.keys()) this.remove(attemptId);
  }

  private createLink(attemptId: AttemptId): WorkerLink {
    const { clock, log } = this.deps;
    return new WorkerLink({
      clock,
      log: log.child({ attemptId }),
      send: (report) => this.send(attemptId, report),
      onClosed: () => {
        if (this.expiries.has(attemptId)) this.reportEnd(attemptId);
      },
    });
  }

  private reportEnd(attemptId: AttemptId): void {
    const link = this.links.get(attemptId);
    // The end is reported when the socket is drained. That may take acknowledgements, for room.
    if (link?.isConnected) link.resendOverdue();
    else {
      const results = link?.listKept() ?? [];
      const end = this.deps.getEnd(attemptId);
      this.send(attemptId, { results, updates: [], isEnded: true, end });
    }
    this.removeIfDone(attemptId);
  }

  private removeIfDone(attemptId: AttemptId): void {
    const link = this.links.get(attemptId);
    if (link?.keptBytes === 0 && !link.isConnected) this.remove(attemptId);
  }

  private remove(attemptId: AttemptId): void {
    this.expiries.get(attemptId)?.cancel();
    this.expiries.delete(attemptId);
    this.links.get(attemptId)!.close();
    this.links.delete(attemptId);
  }

  private send(attemptId: AttemptId, report: WorkerReport): void {
    for (const part of splitReport(report)) this.deps.send(attemptId, part);
  }
}
