/**
 * Enforces the time limit of a call that blocks the event loop, where no timer can. Only the call
 * whose code is executing may be blamed: beside it, one without a limit may compute for hours. So the
 * main thread publishes that call, and a second thread (watchdog-main.ts) reads it. Neither costs
 * anything until the first call with a time limit.
 */

import { createHook } from 'node:async_hooks';
import { Worker } from 'node:worker_threads';
import type { Assignment } from '#protocol/tasks/calls/worker-messages.ts';
import { getProgramArgs } from '../process/programs.ts';

export const CHECK_INTERVAL_MS = 250;

/** The positions in the shared Float64Array. */
export const slots = {
  /** Rises while the event loop turns. */
  heartbeat: 0,
  /** How many calls have started and not ended. */
  running: 1,
  /** These three describe the call that is executing. */
  dueMs: 2,
  sequence: 3,
  number: 4,
} as const;

export interface WatchdogData {
  readonly shared: Float64Array;
  /** The descriptor of the journal. */
  readonly journal: number;
  /** The grace period of the worker's task. */
  readonly graceMs: number;
}

export interface WatchedCall {
  readonly assignment: Assignment;
  /** The end of the grace period after its time limit, by `readSharedClockMs`; or infinite. */
  dueMs: number;
}

/** Unlike `performance.now()`, this is the same in every thread. */
export function readSharedClockMs(): number {
  const [seconds, nanoseconds] = process.hrtime();
  return seconds * 1000 + nanoseconds / 1e6;
}

export class Watchdog {
  private readonly data: WatchdogData;
  private readonly getCurrent: () => WatchedCall | undefined;
  /** Callbacks nest. */
  private readonly executing: (WatchedCall | undefined)[] = [];
  private isStarted = false;

  constructor(settings: Omit<WatchdogData, 'shared'>, getCurrent: Watchdog['getCurrent']) {
    const bytes = Object.keys(slots).length * Float64Array.BYTES_PER_ELEMENT;
    this.data = { ...settings, shared: new Float64Array(new SharedArrayBuffer(bytes)) };
    this.getCurrent = getCurrent;
  }

  /** For a call that starts now. */
  computeDueMs({ timeoutMs, graceMs }: Assignment): number {
    if (timeoutMs === undefined) return Number.POSITIVE_INFINITY;
    if (!this.isStarted) this.start();
    return readSharedClockMs() + timeoutMs + graceMs;
  }

  setRunning(count: number): void {
    this.data.shared[slots.running] = count;
  }

  /** Until `leave`, the thread executes code of this call. */
  enter(call: WatchedCall | undefined): void {
    this.executing.push(call);
    this.publish(call);
  }

  leave(): void {
    this.executing.pop();
    this.publish(this.executing.at(-1));
  }

  private publish(call: WatchedCall | undefined): void {
    const { shared } = this.data;
    shared[slots.dueMs] = call?.dueMs ?? Number.POSITIVE_INFINITY;
    if (call === undefined) return;
    shared[slots.sequence] = call.assignment.sequence;
    shared[slots.number] = call.assignment.number;
  }

  private start(): void {
    this.isStarted = true;
    this.publish(undefined);
    createHook({ before: () => this.enter(this.getCurrent()), after: () => this.leave() }).enable();
    setInterval(() => this.data.shared[slots.heartbeat]!++, CHECK_INTERVAL_MS).unref();
    const [file, source] = getProgramArgs('worker-watchdog');
    // The user's NODE_OPTIONS may load an agent for tracing, which this thread does not need.
    const env = { ...process.env, NODE_OPTIONS: '' };
    new Worker(file, { argv: [source], workerData: this.data, env, execArgv: [] }).unref();
  }
}
