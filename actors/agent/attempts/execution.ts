/**
 * What an attempt's executor is asked for, from the start to the end: it starts the attempt, watches it, finds it again
 * after a restart of the agent, and ends it when somebody wants that or its time is up. What became of it is told to the
 * attempt's chart.
 */

import type { TerminalSize } from '../../../protocol/agents/attachment.ts';
import { assert } from '../../../protocol/core/errors.ts';
import type { SignalTarget, TaskSignal } from '../../../protocol/tasks/spec/signals.ts';
import type { Clock, TcpEnds } from '../../ports/actor.ts';
import {
  IDLE_PIPE,
  type InsideCommand,
  type InsideHandlers,
  type InsideSpec,
  type ProbeTarget,
} from '../../ports/inside.ts';
import type { ProcessEnd, ProcessUsage } from '../../ports/processes.ts';
import type { TaskFiles } from '../../ports/task-files.ts';
import type { Executor, Executors, LastingExecutor, Launched } from '../executors/contract.ts';
import { type OrderedTask, timeoutMsOf } from '../launch/task-process.ts';
import { type Attempt, isLive, killGraceMsOf, statusOfEnd } from './attempt.ts';
import { withInputs, withResults } from './attempt-files.ts';
import type { Journal } from './checkpoint/journal.ts';
import type { StopCause, Stopping, Verdict } from './checkpoint/records.ts';
import { type ChecksDeps, checksOf } from './checks/attempt-checks.ts';
import { statusOfNeverStarted } from './refusals.ts';
import { elapsedMs, type Moment, momentOf, type Uptime, withTimes } from './run-time.ts';
import type { Status } from './status-updates.ts';
import type { Ties } from './ties.ts';

/** Timers of the real clock hold no more than 2^31 ms. */
const DEADLINE_STEP_MS = 2 ** 30;
/** Also for a process that is so young that it cannot be seen yet. */
const DEADLINE_AGAIN_MS = 100;
/** One that takes longer fetches files, or hangs on a directory: nothing waits for it. */
const LAUNCH_USUAL_MS = 400;
const REASON_MESSAGE_MAX = 1024;

export interface ExecutionOptions extends Omit<ChecksDeps, 'execution'> {
  readonly clock: Clock;
  readonly uptime?: (() => Uptime) | undefined;
  readonly journal: Journal;
  readonly executors: Executors;
  readonly files?: TaskFiles | undefined;
}

export class Execution {
  private readonly launchedAtMs = new Map<Attempt, number>();
  private readonly options: ExecutionOptions;
  private readonly ties: Ties;
  private readonly executors: Readonly<Record<OrderedTask['executor'], Executor>>;

  constructor(options: ExecutionOptions, ties: Ties) {
    this.ties = ties;
    this.executors = { ...options.executors, custom: ties.custom.executor };
    this.options = options;
  }

  /** How many launches are likely to be answered any moment. */
  launching(): number {
    const oldestMs = this.options.clock.monotonicMs() - LAUNCH_USUAL_MS;
    for (const [attempt, atMs] of this.launchedAtMs)
      if (atMs <= oldestMs) this.launchedAtMs.delete(attempt);
    return this.launchedAtMs.size;
  }

  /** Whether it leaves no trace that a restart would have to find again. */
  isInstant(executor: OrderedTask['executor']): boolean {
    return this.executors[executor].instant;
  }

  usageOf(attempt: Attempt): ProcessUsage | undefined {
    if (attempt.started === undefined) return undefined;
    return this.lastingOf(attempt).usage(attempt.started.handle);
  }

  /** What somebody sends to one that runs. */
  passOn(attempt: Attempt, signal: TaskSignal, to?: SignalTarget): void {
    this.lastingOf(attempt).signal(attempt.started!.handle, signal, to);
  }

  isPeerOf(attempt: Attempt, connection: TcpEnds): boolean {
    if (attempt.started === undefined) return false;
    return this.lastingOf(attempt).isPeerOf?.(attempt.started.handle, connection) === true;
  }

  weigh(attempt: Attempt, cpus: number): void {
    if (attempt.started !== undefined)
      this.lastingOf(attempt).weigh?.(attempt.started.handle, cpus);
  }

  resize(attempt: Attempt, size: TerminalSize): void {
    this.lastingOf(attempt).resize(attempt.started!.handle, size);
  }

  runInside(attempt: Attempt, spec: InsideSpec, handlers: InsideHandlers): InsideCommand {
    const { task, started } = attempt;
    const command = this.lastingOf(attempt).runInside?.(task!, started!.handle, spec, handlers);
    if (command !== undefined) return command;
    const failure = 'its executor runs no further commands';
    this.options.clock.after(0, () => handlers.ended({ failure }));
    return { ...IDLE_PIPE, resize: () => undefined, signal: () => undefined };
  }

  /** Where the agent reaches what the attempt knows as `own`; undefined while that is not known. */
  addressOf(attempt: Attempt, own: ProbeTarget): ProbeTarget | undefined {
    const executor = this.lastingOf(attempt);
    return executor.addressOf ? executor.addressOf(attempt.started!.handle, own) : own;
  }

  statusOfRunning(attempt: Attempt): Status {
    return { state: 'TASK_RUNNING', ...this.placeOf(attempt) };
  }

  /** Its process and its container, as far as it has them. */
  placeOf(attempt: Attempt): Pick<Status, 'pid' | 'container'> {
    if (attempt.started === undefined) return {};
    const executor = this.lastingOf(attempt);
    const pid = executor.pidOf?.(attempt.started.handle);
    const container = executor.containerStatusOf?.(attempt.started.handle);
    return { ...(pid !== undefined && { pid }), ...(container && { container }) };
  }

  // ── The start ─────────────────────────────────────────────────────────────────────────────────────────────

  /** It is on disk, or need not be; too late if it is to be killed already. */
  begin(attempt: Attempt): void {
    const executor = this.executorOf(attempt);
    if (!executor.instant) {
      if (!this.ties.groups.holdsBack(attempt)) attempt.lifecycle.offer({ type: 'CHECKPOINTED' });
      return;
    }
    if (!attempt.lifecycle.matches('checkpointing')) return;
    attempt.end = statusOfEnd(executor.run(attempt.task!), undefined);
    attempt.lifecycle.send({ type: 'EXITED' });
  }

  launch(attempt: Attempt): void {
    this.launchedAtMs.set(attempt, this.options.clock.monotonicMs());
    const launched = (result: Launched) => this.launched(attempt, result);
    withInputs(
      this.options.files,
      attempt,
      (inputs) => {
        const start = () => this.lastingOf(attempt).launch(attempt.task!, launched, inputs);
        this.ties.volumes.prepare(attempt, start, launched);
      },
      launched,
    );
  }

  /** The agent may have been killed between the launch and its note. */
  findStarted({ attemptId, executor: name }: OrderedTask): Attempt['started'] {
    const executor = this.executors[name];
    const handle = executor.instant ? undefined : executor.find(attemptId);
    if (handle === undefined) return undefined;
    const started = { handle, ...this.now() };
    this.options.journal.add({ kind: 'started', attemptId, ...started });
    return started;
  }

  /** One that runs: until it ends, or its time is up. */
  watch(attempt: Attempt): void {
    const { started, task, attemptId } = attempt;
    if (started === undefined || task === undefined) return;
    this.options.files?.rotation.started(attemptId);
    attempt.checks = checksOf(attempt, this.options, this);
    this.lastingOf(attempt).watch(attemptId, started.handle, (end, told) =>
      this.ended(attempt, end, told),
    );
    this.ties.custom.watched(attempt);
    const timeoutMs = timeoutMsOf(task.info);
    if (timeoutMs === undefined) return;
    const leftMs = timeoutMs - this.ageMsOf(attempt);
    this.armDeadline(attempt, this.options.clock.monotonicMs() + leftMs);
  }

  /** Of one that has started, however the wall clock was set since. */
  ageMsOf({ started }: Attempt): number {
    return elapsedMs(started!, this.now());
  }

  private now(): Moment {
    return momentOf(this.options.clock, this.options.uptime);
  }

  private launched(attempt: Attempt, result: Launched): void {
    this.launchedAtMs.delete(attempt);
    if ('failure' in result) {
      attempt.end =
        attempt.stopping === undefined
          ? {
              state: 'TASK_FAILED',
              reason: result.reason ?? 'REASON_LAUNCH_FAILED',
              message: result.failure.slice(0, REASON_MESSAGE_MAX),
            }
          : statusOfNeverStarted(attempt);
      attempt.lifecycle.send({ type: 'LAUNCH_FAILED' });
      return;
    }
    const { attemptId } = attempt;
    attempt.started = { handle: result, ...this.now() };
    this.options.journal.add({ kind: 'started', attemptId, ...attempt.started });
    this.watch(attempt);
    attempt.lifecycle.send({ type: 'STARTED' });
  }

  private ended(attempt: Attempt, end: ProcessEnd, told?: Status): void {
    attempt.checks?.stop();
    const written = this.options.files?.rotation.ended(attempt.attemptId);
    const statusNow = () => told ?? statusOfEnd(end, attempt.stopping, attempt.memMiBMax);
    withResults(this.options.files, attempt, statusNow, (status) => {
      const counted = status.used ? { ...status, used: { ...status.used, ...written } } : status;
      attempt.end = withTimes(counted, end, attempt.started!, this.now());
      attempt.lifecycle.send({ type: 'EXITED' });
    });
  }

  // ── The end that somebody wants ───────────────────────────────────────────────────────────────────────────

  /** The first cause is the one that is told. */
  stop(
    attempt: Attempt,
    cause: Exclude<StopCause, 'givenUp'>,
    graceMs: number,
    verdict?: Verdict,
  ): void {
    if (attempt.stopping === undefined)
      this.noteStopping(attempt, { cause, graceMs, ...(verdict && { verdict }) });
    // Not taken when it is being killed already, and no sooner by this.
    attempt.lifecycle.offer({ type: 'KILL_ASKED', graceMs });
  }

  /** Nothing more is said of it, whatever was to be said before. */
  giveUp(attempt: Attempt): void {
    if (attempt.stopping?.cause === 'givenUp') return;
    const graceMs = killGraceMsOf(attempt);
    this.noteStopping(attempt, { cause: 'givenUp', graceMs });
    attempt.lifecycle.send({ type: 'GIVEN_UP', graceMs });
  }

  /** Only when it is on disk why: else an agent that is killed now would take the end for the task's own. */
  signal(attempt: Attempt, signal: 'SIGTERM' | 'SIGKILL'): void {
    if (attempt.started === undefined || attempt.stopping?.saved !== true) return;
    if (signal === 'SIGTERM' && this.ties.custom.shutDown(attempt)) return;
    this.lastingOf(attempt).signal(attempt.started.handle, signal);
  }

  private noteStopping(attempt: Attempt, why: Stopping): void {
    const stopping = { ...why, saved: false };
    attempt.stopping = stopping;
    attempt.transfer?.cancel();
    attempt.checks?.stop();
    const { attemptId } = attempt;
    if (attempt.lifecycle.matches('launching')) this.lastingOf(attempt).abandon?.(attemptId);
    this.options.journal.add({ kind: 'stopping', attemptId, ...why }, () => {
      stopping.saved = true;
      if (attempt.stopping === stopping) this.stoppingSaved(attempt);
    });
  }

  private stoppingSaved(attempt: Attempt): void {
    if (attempt.lifecycle.matches('terminating')) this.signal(attempt, 'SIGTERM');
    else if (attempt.lifecycle.matches('killing')) this.signal(attempt, 'SIGKILL');
  }

  /** An agent that starts again between the warning and the deadline warns again: better twice than never. */
  private armDeadline(attempt: Attempt, atMs: number): void {
    const awaitEnd = () => this.at(attempt, atMs, () => this.deadlineReached(attempt));
    const warning = attempt.task!.info.completion_warning;
    if (warning === undefined) awaitEnd();
    else
      this.at(attempt, atMs - warning.before.nanoseconds / 1e6, () => {
        awaitEnd();
        this.passOn(attempt, warning.signal, warning.to);
      });
  }

  private at(attempt: Attempt, atMs: number, due: () => void): void {
    const delayMs = Math.max(0, atMs - this.options.clock.monotonicMs());
    attempt.deadline = this.options.clock.after(Math.min(delayMs, DEADLINE_STEP_MS), () => {
      if (delayMs > DEADLINE_STEP_MS) this.at(attempt, atMs, due);
      else if (isLive(attempt)) due();
    });
  }

  /**
   * An agent that stood still (SIGSTOP, a suspended machine) runs its timers before it is told which processes have
   * ended meanwhile: what has nothing left to be killed is about to be told of, and ended in its time.
   */
  private deadlineReached(attempt: Attempt): void {
    if (this.usageOf(attempt) !== undefined) this.stop(attempt, 'timedOut', killGraceMsOf(attempt));
    else
      attempt.deadline = this.options.clock.after(DEADLINE_AGAIN_MS, () => {
        if (isLive(attempt)) this.deadlineReached(attempt);
      });
  }

  private executorOf({ task, attemptId }: Attempt): Executor {
    assert(task !== undefined, `${attemptId} was refused`);
    return this.executors[task.executor];
  }

  private lastingOf(attempt: Attempt): LastingExecutor {
    const executor = this.executorOf(attempt);
    assert(!executor.instant, `${attempt.attemptId} has no process`);
    return executor;
  }
}
