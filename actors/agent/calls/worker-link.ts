/** The agent's connection to one worker, and the results that the master has yet to acknowledge. */

import { MIB } from '#protocol/core/units.ts';
import type {
  CallResult,
  WorkerOrder,
  WorkerReport,
} from '#protocol/tasks/calls/worker-messages.ts';
import { measureEntry, readWorkerReport } from '#protocol/tasks/calls/worker-reports.ts';
import type { Clock, Logger, Timer } from '../../ports/actor.ts';
import type { Pipe, PipeHandlers } from '../../ports/processes.ts';
import { encodeFrame, WorkerFrameReader } from '../../shared/worker-frames.ts';

/** A younger result may still be on its way, or wait for its commit. */
const RESEND_AFTER_MS = 1000;
/** Beyond this, the agent stops reading, and further results wait in the worker. */
export const KEPT_BYTES_MAX = 16 * MIB;
/** Beyond this, orders are dropped as if they were lost. The master repeats them. */
export const UNREAD_BYTES_MAX = 32 * MIB;
/** Acknowledgements pace the results. This paces all else, of which a faulty worker could send any amount. */
const OTHER_BYTES_PER_SECOND = 8 * MIB;
const OTHER_FRAME_BYTES_MIN = 4096;

export interface WorkerLinkDeps {
  readonly clock: Pick<Clock, 'monotonicMs' | 'after'>;
  readonly log: Logger;
  readonly send: (report: WorkerReport) => void;
  readonly onClosed: () => void;
}

interface KeptResult {
  readonly result: CallResult;
  readonly bytes: number;
  sentAtMs: number;
}

export class WorkerLink {
  keptBytes = 0;
  private readonly deps: WorkerLinkDeps;
  private readonly kept = new Map<number, KeptResult>();
  private oldest = 0;
  private pipe: Pipe | undefined;
  private isPaused = false;
  private window = { endMs: 0, bytes: 0 };
  private windowTimer: Timer | undefined;

  constructor(deps: WorkerLinkDeps) {
    this.deps = deps;
  }

  /** While this is true, the socket may have further results. */
  get isConnected(): boolean {
    return this.pipe !== undefined;
  }

  connect(open: (handlers: PipeHandlers) => Pipe): void {
    const reader = new WorkerFrameReader();
    let isBroken = false;
    const pipe = open({
      data: (bytes) => {
        if (isBroken || reader.push(bytes)?.every((payload) => this.receive(payload))) return;
        isBroken = true;
        this.deps.log.warn('closing the connection of a worker that has sent an invalid report');
        pipe.destroy();
      },
      ended: () => pipe.destroy(),
      drained: () => undefined,
      closed: () => {
        this.pipe = undefined;
        this.deps.onClosed();
      },
    });
    this.pipe = pipe;
    this.isPaused = false;
    this.updateFlow();
  }

  close(): void {
    this.windowTimer?.cancel();
    this.pipe?.destroy();
  }

  forward(order: WorkerOrder): void {
    if (this.pipe!.waitingBytes <= UNREAD_BYTES_MAX) this.pipe!.write(encodeFrame(order));
  }

  acknowledge({ acknowledged, oldest }: WorkerOrder): void {
    for (const sequence of acknowledged) this.forget(sequence);
    if (oldest > this.oldest)
      for (const sequence of this.kept.keys()) if (sequence < oldest) this.forget(sequence);
    this.oldest = oldest;
    this.updateFlow();
  }

  listKept(): CallResult[] {
    return Array.from(this.kept.values(), ({ result }) => result);
  }

  resendOverdue(): void {
    const nowMs = this.deps.clock.monotonicMs();
    const overdue = [...this.kept.values()].filter(
      (one) => nowMs - one.sentAtMs >= RESEND_AFTER_MS,
    );
    for (const one of overdue) one.sentAtMs = nowMs;
    if (overdue.length > 0)
      this.deps.send({ results: overdue.map(({ result }) => result), updates: [] });
  }

  private forget(sequence: number): void {
    this.keptBytes -= this.kept.get(sequence)?.bytes ?? 0;
    this.kept.delete(sequence);
  }

  /** Returns false if the payload is invalid. */
  private receive(payload: Uint8Array): boolean {
    const report = readWorkerReport(payload);
    if (report === undefined) return false;
    const sentAtMs = this.deps.clock.monotonicMs();
    const results: CallResult[] = [];
    for (const result of report.results) {
      if (this.kept.has(result.sequence)) continue;
      const bytes = measureEntry(result);
      this.kept.set(result.sequence, { result, bytes, sentAtMs });
      this.keptBytes += bytes;
      results.push(result);
    }
    if (results.length === 0 || report.updates.length > 0 || report.state?.declaration)
      this.charge(Math.max(OTHER_FRAME_BYTES_MIN, payload.length), sentAtMs);
    this.deps.send({ ...report, results });
    this.updateFlow();
    return true;
  }

  private charge(bytes: number, nowMs: number): void {
    if (nowMs >= this.window.endMs) this.window = { endMs: nowMs + 1000, bytes: 0 };
    this.window.bytes += bytes;
    if (this.window.bytes <= OTHER_BYTES_PER_SECOND) return;
    this.windowTimer ??= this.deps.clock.after(this.window.endMs - nowMs, () => {
      this.windowTimer = undefined;
      this.updateFlow();
    });
  }

  private updateFlow(): void {
    const mustPause = this.keptBytes > KEPT_BYTES_MAX || this.windowTimer !== undefined;
    if (mustPause === this.isPaused) return;
    this.isPaused = mustPause;
    if (mustPause) this.pipe?.pause();
    else this.pipe?.resume();
  }
}
