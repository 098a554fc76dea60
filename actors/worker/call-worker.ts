/**
 * A worker's side of the protocol (docs/design/calls.md#the-protocol): which calls it starts, aborts
 * and reports, and when it stops. It is synchronous, so that runtime/worker/ and the simulator can
 * both host it.
 */

import { limits } from '#protocol/core/limits.ts';
import type {
  Assignment,
  CallResult,
  CallUpdate,
  WorkerOrder,
  WorkerReport,
} from '#protocol/tasks/calls/worker-messages.ts';
import { measureEntry, splitReport } from '#protocol/tasks/calls/worker-reports.ts';
import type { Clock, Timer } from '../ports/actor.ts';
import { OutputTail } from './output-tail.ts';

/** Most calls end sooner, and their results then take the state along. */
const STATE_DELAY_MS = 50;
/** After functions that have computed for this long, results, kills and a stop come before the next. */
const START_SLICE_MS = 20;
const UPDATE_INTERVAL_MS = 500;
/** For each interval. The calls take turns. */
const UPDATE_BYTES_MAX = 2 * limits.pageBytes;
/** The agent keeps the results, but only in its memory. */
export const ACKNOWLEDGEMENT_WAIT_MS = 5000;

export type AbortCause = 'aborted' | 'timedOut';

/** How a function has ended. */
export type CallEnding =
  | ({ readonly outcome: 'finished' } & Pick<CallResult, 'result'>)
  | ({ readonly outcome: 'failed' } & Pick<CallResult, 'error' | 'isPermanent' | 'retryAfterMs'>);

export interface WorkerHost {
  readonly clock: Pick<Clock, 'monotonicMs' | 'wallMs' | 'after'>;
  /** Both write the journal before they return. */
  recordStarted(sequence: number): void;
  recordTimedOut(sequence: number): void;
  /** Runs the function. Call `end` once when it has ended, which may be before this returns. */
  start(assignment: Assignment): void;
  /** Aborts the signal of a running function. Called at most once for each. */
  abort(sequence: number, cause: AbortCause): void;
  /** Call `flush` at the end of this tick. */
  requestFlush(): void;
  /** The master has accepted the declaration. Called once. */
  onAccepted(): void;
  /** Ends the process: with 0, or else it prints the failure and exits with 1. */
  exit(failure?: string): void;
}

export interface AgentConnection {
  /** The report fits into a message. */
  send(report: WorkerReport): void;
  /** The agent does not read at the moment. */
  isCongested(): boolean;
}

export interface WorkerSettings {
  /** The JSON of a `WorkerDeclaration`. */
  readonly declaration: string;
  /** The grace period of the worker's task. */
  readonly graceMs: number;
}

interface RunningCall {
  readonly assignment: Assignment;
  readonly startedAtMs: number;
  readonly monotonicStartMs: number;
  /** For its time limit, and then for its grace period. */
  limitTimer: Timer | undefined;
  /** For its grace period after a kill. */
  killTimer: Timer | undefined;
  abortCause: AbortCause | undefined;
  observed: { progress?: string; stdout?: OutputTail; stderr?: OutputTail } | undefined;
}

export class CallWorker {
  private readonly host: WorkerHost;
  private readonly settings: WorkerSettings;
  /** Calls that are received, and wait for their slice. */
  private readonly pending = new Map<number, Assignment>();
  private readonly running = new Map<number, RunningCall>();
  /** Running calls that have outlasted their grace period. Only the end of the process stops them. */
  private readonly stuck = new Set<RunningCall>();
  /** Running calls with progress or output that is not reported. */
  private readonly changed = new Set<RunningCall>();
  private readonly unacknowledged = new Map<number, CallResult>();
  private unsent: CallResult[] = [];
  private connection: AgentConnection | undefined;
  private epoch = 0;
  private received = 0;
  private oldest = 0;
  private isAccepted = false;
  private isStopping = false;
  /** Why it stops by itself. */
  private failure: string | undefined;
  private isReportDue = false;
  private isDeclarationDue = false;
  private sliceTimer: Timer | undefined;
  private stateTimer: Timer | undefined;
  private updateTimer: Timer | undefined;
  private exitTimer: Timer | undefined;

  constructor(host: WorkerHost, settings: WorkerSettings) {
    this.host = host;
    this.settings = settings;
  }

  /** Replaces the connection. The agent may be new, and then has none of the results. */
  setConnection(connection: AgentConnection | undefined): void {
    this.connection = connection;
    this.unsent = [...this.unacknowledged.values()];
    this.exitTimer?.cancel();
    this.exitTimer = undefined;
    if (this.unsent.length > 0) this.requestReport();
    this.repeatUpdates();
  }

  receive(order: WorkerOrder): void {
    const { assignments, aborted } = order;
    // The master stores no update by itself, so a new leader lacks them.
    if (order.epoch !== this.epoch) this.repeatUpdates();
    this.epoch = order.epoch;
    if (order.refusal !== undefined) {
      this.host.exit(`the cluster has refused the functions: ${order.refusal}`);
      return;
    }
    if (order.isAccepted && !this.isAccepted) {
      this.isAccepted = true;
      this.host.onAccepted();
    }
    this.acknowledge(order);
    if (order.after <= this.received) this.accept(assignments);
    for (const sequence of aborted) {
      this.skip(sequence, 'aborted');
      this.kill(this.running.get(sequence));
    }
    this.startPending();
    this.isDeclarationDue ||= order.needsDeclaration === true;
    if (order.isPoll) this.requestReport();
    else if (assignments.length > 0 && !this.isReportDue)
      this.stateTimer ??= this.host.clock.after(STATE_DELAY_MS, () => this.requestReport());
    this.exitIfDone();
  }

  /** Does nothing once the call has ended, and neither does `setProgress`. */
  print(sequence: number, stream: 'stdout' | 'stderr', text: string): void {
    const observed = this.observe(sequence);
    if (observed === undefined) return;
    observed[stream] ??= new OutputTail();
    observed[stream].append(text);
  }

  setProgress(sequence: number, json: string): void {
    const observed = this.observe(sequence);
    if (observed !== undefined) observed.progress = json;
  }

  end(sequence: number, ending: CallEnding): void {
    const call = this.running.get(sequence)!;
    const { startedAtMs, abortCause } = call;
    call.limitTimer?.cancel();
    call.killTimer?.cancel();
    this.running.delete(sequence);
    this.stuck.delete(call);
    this.changed.delete(call);
    const durationMs = this.host.clock.monotonicMs() - call.monotonicStartMs;
    this.addResult({
      sequence,
      startedAtMs,
      durationMs: Math.round(durationMs),
      ...(abortCause === undefined ? ending : { outcome: abortCause }),
      ...(call.observed && toUpdate(call)),
    });
  }

  /** For the stop signal: starts no further call, and exits when the running ones have ended. */
  stop(): void {
    this.isStopping = true;
    this.startPending();
    this.requestReport();
  }

  /** Sends the results of this tick together. */
  flush(): void {
    if (!this.isReportDue) return;
    const { epoch, received, isStopping, unsent: results } = this;
    const state = {
      epoch,
      received,
      ...(isStopping && { isStopping }),
      ...(this.isDeclarationDue && { declaration: this.settings.declaration }),
    };
    this.isReportDue = this.isDeclarationDue = false;
    this.unsent = [];
    this.stateTimer?.cancel();
    this.stateTimer = undefined;
    for (const part of splitReport({ state, results, updates: [] })) this.connection?.send(part);
    this.exitIfDone();
  }

  private acknowledge({ acknowledged, oldest }: WorkerOrder): void {
    for (const sequence of acknowledged) this.unacknowledged.delete(sequence);
    if (oldest > this.oldest) {
      for (const sequence of this.unacknowledged.keys())
        if (sequence < oldest) this.unacknowledged.delete(sequence);
      // The master has given these up. The leader that would have aborted them may be gone.
      for (const [sequence, call] of this.running) {
        if (sequence >= oldest) break;
        this.kill(call);
      }
    }
    this.oldest = oldest;
  }

  private accept(assignments: readonly Assignment[]): void {
    for (const assignment of assignments) {
      if (assignment.sequence <= this.received) continue;
      this.received = assignment.sequence;
      this.pending.set(assignment.sequence, assignment);
    }
  }

  private startPending(): void {
    if (this.isStopping) for (const sequence of this.pending.keys()) this.skip(sequence, 'refused');
    if (this.sliceTimer !== undefined) return;
    const { clock } = this.host;
    const untilMs = clock.monotonicMs() + START_SLICE_MS;
    for (const [sequence, assignment] of this.pending) {
      const nowMs = clock.monotonicMs();
      if (nowMs > untilMs) break;
      this.pending.delete(sequence);
      this.start(assignment, nowMs);
    }
    if (this.pending.size === 0) return;
    this.sliceTimer = clock.after(0, () => {
      this.sliceTimer = undefined;
      this.flush();
      this.startPending();
    });
  }

  /** Does nothing unless the call is pending. */
  private skip(sequence: number, outcome: 'aborted' | 'refused'): void {
    if (this.pending.delete(sequence))
      this.addResult({ sequence, outcome, startedAtMs: this.host.clock.wallMs(), durationMs: 0 });
  }

  private start(assignment: Assignment, monotonicStartMs: number): void {
    const { host } = this;
    const { sequence, timeoutMs } = assignment;
    const call: RunningCall = {
      assignment,
      startedAtMs: host.clock.wallMs(),
      monotonicStartMs,
      limitTimer: undefined,
      killTimer: undefined,
      abortCause: undefined,
      observed: undefined,
    };
    host.recordStarted(sequence);
    this.running.set(sequence, call);
    if (timeoutMs !== undefined)
      call.limitTimer = host.clock.after(timeoutMs, () => this.expire(call));
    host.start(assignment);
  }

  /** If the function ignores this, the master stops the worker: a kill may name its own grace period. */
  private kill(call: RunningCall | undefined): void {
    if (call === undefined || call.killTimer !== undefined) return;
    call.killTimer = this.host.clock.after(call.assignment.graceMs, () => {
      this.stuck.add(call);
      this.exitIfDone();
    });
    this.abort(call, 'aborted');
  }

  private expire(call: RunningCall): void {
    call.limitTimer = this.host.clock.after(call.assignment.graceMs, () => this.abandon(call));
    this.abort(call, 'timedOut');
  }

  private abort(call: RunningCall, cause: AbortCause): void {
    if (call.abortCause !== undefined) return;
    call.abortCause = cause;
    this.host.abort(call.assignment.sequence, cause);
  }

  /** The call gets no result while it runs, because its next attempt must not run beside it. */
  private abandon(call: RunningCall): void {
    const { host } = this;
    const { sequence, number, graceMs, function: name } = call.assignment;
    this.stuck.add(call);
    if (call.abortCause === 'timedOut') host.recordTimedOut(sequence);
    if (this.failure === undefined) {
      this.failure = `call ${number} of the function "${name}" has not ended ${graceMs / 1000} s after its time limit, so this worker is replaced: let the function follow its signal`;
      host.clock.after(this.settings.graceMs, () => host.exit(this.failure));
    }
    this.stop();
  }

  private addResult(result: CallResult): void {
    this.unacknowledged.set(result.sequence, result);
    this.unsent.push(result);
    this.requestReport();
  }

  private requestReport(): void {
    if (this.isReportDue) return;
    this.isReportDue = true;
    this.host.requestFlush();
  }

  private observe(sequence: number): RunningCall['observed'] {
    const call = this.running.get(sequence);
    if (call === undefined) return undefined;
    this.changed.add(call);
    this.scheduleUpdates();
    call.observed ??= {};
    return call.observed;
  }

  private repeatUpdates(): void {
    for (const [sequence, { observed }] of this.running) if (observed) this.observe(sequence);
  }

  private scheduleUpdates(): void {
    this.updateTimer ??= this.host.clock.after(UPDATE_INTERVAL_MS, () => {
      this.updateTimer = undefined;
      if (this.connection?.isCongested() === false) this.sendUpdates(this.connection);
      if (this.changed.size > 0) this.scheduleUpdates();
    });
  }

  private sendUpdates(connection: AgentConnection): void {
    const updates: CallUpdate[] = [];
    let bytes = 0;
    for (const call of this.changed) {
      if (bytes > UPDATE_BYTES_MAX) break;
      this.changed.delete(call);
      updates.push(toUpdate(call));
      bytes += measureEntry(updates.at(-1)!);
    }
    if (updates.length === 0) return;
    for (const part of splitReport({ results: [], updates })) connection.send(part);
  }

  private exitIfDone(): void {
    if (!this.isStopping || this.isReportDue || this.running.size > this.stuck.size) return;
    const { host, connection } = this;
    if (this.unacknowledged.size === 0) host.exit(this.failure);
    // Until an agent has the results, an exit would lose them. The grace period bounds this wait.
    else if (connection !== undefined)
      this.exitTimer ??= host.clock.after(ACKNOWLEDGEMENT_WAIT_MS, () => {
        this.exitTimer = undefined;
        if (connection.isCongested()) this.exitIfDone();
        else host.exit(this.failure);
      });
  }
}

function toUpdate({ assignment: { sequence }, observed }: RunningCall): CallUpdate {
  const { progress, stdout, stderr } = observed!;
  return {
    sequence,
    ...(progress !== undefined && { progress }),
    ...(stdout && { stdout: stdout.read() }),
    ...(stderr && { stderr: stderr.read() }),
  };
}
