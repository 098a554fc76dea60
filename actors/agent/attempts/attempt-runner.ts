/**
 * Drives attempts through their executors: launches and watches them, finds them again during agent
 * recovery, and kills them on request or at their deadline. The results are sent as events to each
 * attempt's statechart.
 */

import type { TerminalSize } from '#protocol/agents/attachment.ts';
import { assert } from '#protocol/core/errors.ts';
import type { TaskSignal } from '#protocol/tasks/spec/signals.ts';
import type { Clock, TcpEnds } from '../../ports/actor.ts';
import {
  type ExecHandlers,
  type ExecProcess,
  type ExecSpec,
  NULL_PIPE,
  type ProbeTarget,
} from '../../ports/exec.ts';
import type { ProcessEnd, Processes, ProcessUsage, Recipients } from '../../ports/processes.ts';
import type { TaskFiles } from '../../ports/task-files.ts';
import type { Journal } from '../checkpoint/journal.ts';
import { type ChecksDeps, startChecks } from '../checks/attempt-checks.ts';
import type {
  Executor,
  Executors,
  Launched,
  ProcessBackedExecutor,
} from '../executors/contract.ts';
import { toCgroupLimits } from '../launch/cgroup-limits.ts';
import { getLimitMs } from '../launch/launch-spec.ts';
import {
  type Amendment,
  type Attempt,
  awaitsFirstSignal,
  getInstance,
  getKillGraceMs,
  hasOwnResult,
  isBatch,
  isInterrupted,
  isLive,
  isRevocable,
  isStoringOwnResult,
  isUnderWay,
  isWaiting,
  isWorker,
  mayBeSuperseded,
  toTerminalStatus,
  withForcedKill,
} from '../model/attempt.ts';
import type { AttemptControl } from '../model/attempt-control.ts';
import { getNeverStartedStatus, rejectedAtShutdown } from '../model/launch-rejections.ts';
import { withAllocationCheck, withHostOom } from '../model/revocation.ts';
import { elapsedMs, getMoment, type Moment, type Uptime, withTimes } from '../model/run-time.ts';
import {
  requeued,
  type Status,
  type StopCause,
  type Stopping,
  type Verdict,
} from '../model/status.ts';
import type { AssignedTask } from '../model/task.ts';
import { fetchInputs, hasSource, storeResults } from './attempt-files.ts';
import type { AttemptHooks } from './attempt-hooks.ts';
import { Deadlines } from './deadlines.ts';
import { checkHostAfterFailure, type HostFailureDeps } from './host-failure.ts';
import { Preparation, type PreparationDeps } from './preparation.ts';

/**
 * A slower launch is fetching files or blocked on a directory, and no longer counts as imminent.
 */
const LAUNCH_EXPECTED_MS = 400;
/** How long a signal waits for the journal, whose disk may be full, read-only or hung. */
const JOURNAL_WAIT_MS = 1_000;

export interface AttemptRunnerDeps
  extends Omit<ChecksDeps, 'runner'>,
    PreparationDeps,
    HostFailureDeps {
  readonly clock: Clock;
  readonly uptime?: (() => Uptime) | undefined;
  readonly lastSeen?: Uptime | undefined;
  readonly journal: Journal;
  readonly processes: Processes;
  readonly executors: Executors;
  readonly files?: TaskFiles | undefined;
}

export class AttemptRunner implements AttemptControl {
  private readonly launchedAtMs = new Map<Attempt, number>();
  private readonly preparations = new Map<Attempt, Preparation>();
  private readonly deps: AttemptRunnerDeps;
  private readonly deadlines: Deadlines;
  private readonly hooks: AttemptHooks;
  private readonly executors: Readonly<Record<AssignedTask['executor'], Executor>>;

  constructor(deps: AttemptRunnerDeps, hooks: AttemptHooks) {
    this.hooks = hooks;
    this.executors = { ...deps.executors, custom: hooks.custom.executor };
    this.deps = deps;
    this.deadlines = new Deadlines(deps, this);
  }

  /** Returns the number of launches that are expected to complete shortly. */
  launching(): number {
    const oldestMs = this.deps.clock.monotonicMs() - LAUNCH_EXPECTED_MS;
    for (const [attempt, atMs] of this.launchedAtMs)
      if (atMs <= oldestMs) this.launchedAtMs.delete(attempt);
    return this.launchedAtMs.size;
  }

  /** Whether the executor finishes synchronously and leaves nothing to recover. */
  isInstant(executor: AssignedTask['executor']): boolean {
    return this.executors[executor].instant;
  }

  getUsage(attempt: Attempt): ProcessUsage | undefined {
    if (attempt.started === undefined) return undefined;
    return this.getProcessExecutor(attempt).usage(attempt.started.handle);
  }

  /** Forwards a user's signal to a running attempt. */
  forwardSignal(attempt: Attempt, signal: TaskSignal, to: Recipients = 'console'): void {
    this.getProcessExecutor(attempt).signal(attempt.started!.handle, signal, to);
  }

  isPeerOf(attempt: Attempt, connection: TcpEnds): boolean {
    if (attempt.started === undefined) return false;
    return this.getProcessExecutor(attempt).isPeerOf?.(attempt.started.handle, connection) === true;
  }

  setCpuWeight(attempt: Attempt, cpus: number): void {
    if (attempt.started !== undefined)
      this.getProcessExecutor(attempt).setCpuWeight?.(attempt.started.handle, cpus);
  }

  /** Ends the idle priority of an attempt that was launched as revocable. */
  raisePriority({ attemptId, task }: Attempt): void {
    if (task?.revocable)
      this.deps.processes.lending?.raisePriority(attemptId, toCgroupLimits(task.info).cpus);
  }

  resize(attempt: Attempt, size: TerminalSize): void {
    this.getProcessExecutor(attempt).resize(attempt.started!.handle, size);
  }

  execInTask(attempt: Attempt, spec: ExecSpec, handlers: ExecHandlers): ExecProcess {
    const { task, started } = attempt;
    const command = this.getProcessExecutor(attempt).execInTask?.(
      task!,
      started!.handle,
      spec,
      handlers,
    );
    if (command !== undefined) return command;
    // This is the task of a custom executor, which has no process of its own to enter.
    const failure = 'its executor does not support exec';
    this.deps.clock.after(0, () => handlers.ended({ failure }));
    return { ...NULL_PIPE, resize: () => undefined, signal: () => undefined };
  }

  /**
   * Translates an address as the attempt sees it into one that the agent can reach. Undefined while
   * unknown.
   */
  resolveAddress(attempt: Attempt, own: ProbeTarget): ProbeTarget | undefined {
    const executor = this.getProcessExecutor(attempt);
    return executor.resolveAddress ? executor.resolveAddress(attempt.started!.handle, own) : own;
  }

  getRunningStatus(attempt: Attempt): Status {
    const { started } = attempt;
    const message = started && this.getProcessExecutor(attempt).getWarning?.(started.handle);
    return { state: 'TASK_RUNNING', ...this.getLocation(attempt), ...(message && { message }) };
  }

  /** Returns the attempt's pid and container, if it has them. */
  getLocation(attempt: Attempt): Pick<Status, 'pid' | 'container'> {
    if (attempt.started === undefined) return {};
    const executor = this.getProcessExecutor(attempt);
    const pid = executor.getPid?.(attempt.started.handle);
    const container = executor.getContainerStatus?.(attempt.started.handle);
    return { ...(pid !== undefined && { pid }), ...(container && { container }) };
  }

  // ── Launching ─────────────────────────────────────────────────────────────────────────────────────────────

  /** Starts a checkpointed or instant attempt. Does nothing if it has been killed meanwhile. */
  begin(attempt: Attempt): void {
    const executor = this.getExecutor(attempt);
    if (!executor.instant) {
      // Entering `launching` (machines/agent/attempt.ts) calls `launch` below.
      if (!this.hooks.groups.defersLaunch(attempt))
        attempt.lifecycle.trySend({ type: 'LAUNCH_ALLOWED' });
      return;
    }
    if (!isWaiting(attempt)) return;
    attempt.end = toTerminalStatus(executor.run(attempt.task!), undefined);
    attempt.lifecycle.send({ type: 'EXITED' });
  }

  launch(attempt: Attempt): void {
    assert(attempt.started === undefined, `attempt ${attempt.attemptId} is started twice`);
    // A start at idle priority may take any time, and ordinary launches must not queue behind it.
    if (!isRevocable(attempt)) this.launchedAtMs.set(attempt, this.deps.clock.monotonicMs());
    const preparation = new Preparation(this.deps, attempt.task!, (status) => {
      this.preparations.delete(attempt);
      // A kill during the launch cancels it, which then fails. We report the kill, not that
      // failure.
      attempt.end = attempt.stopping === undefined ? status : getNeverStartedStatus(attempt);
      // The verdict of a shutdown is for a command that may have started.
      if (attempt.stopping?.cause === 'agentShutdown') attempt.end = rejectedAtShutdown;
      attempt.lifecycle.send({ type: 'LAUNCH_FAILED' });
    });
    this.preparations.set(attempt, preparation);
    const onLaunched = (result: Launched) => this.onLaunched(attempt, result);
    fetchInputs(this.deps.files, attempt, {
      describe: () => this.getProcessExecutor(attempt).describe!(attempt.task!),
      onStep: () => attempt.lifecycle.trySend({ type: 'STEP_BEGUN' }),
      ready: (inputs) => {
        const start = () => {
          const task = attempt.isPromoted ? { ...attempt.task!, revocable: false } : attempt.task!;
          this.getProcessExecutor(attempt).launch(task, onLaunched, inputs);
        };
        this.hooks.volumes.prepare(attempt, start, onLaunched);
      },
      failed: onLaunched,
    });
  }

  /** Call at a shutdown, which would otherwise wait for a launch that hangs. */
  giveUpSlowLaunches(): void {
    this.deps.clock.after(LAUNCH_EXPECTED_MS, () => {
      for (const [attempt, preparation] of this.preparations) {
        preparation.giveUp();
        // An install does not outlive the agent, so the task would gain nothing by staying here.
        if (hasSource(attempt)) attempt.transfer?.cancel();
      }
    });
  }

  /**
   * Looks for a process that was launched just before a crash, when its start was not yet
   * checkpointed.
   */
  findStarted({ attemptId, executor: name }: AssignedTask): Attempt['started'] {
    const executor = this.executors[name];
    const handle = executor.instant ? undefined : executor.find(attemptId);
    if (handle === undefined) return undefined;
    const started = { handle, ...this.now() };
    this.deps.journal.add({ kind: 'started', attemptId, ...started });
    return started;
  }

  /** Returns a stop that an earlier agent process began while it could not write its journal. */
  findNotedStop(task: AssignedTask): Stopping | undefined {
    const cause = this.deps.processes.stopNotes?.read(task.attemptId) as StopCause | undefined;
    const verdict = (cause === 'agentShutdown' || cause === 'failed') && { verdict: requeued };
    return cause && { cause, graceMs: getKillGraceMs({ task }), ...verdict };
  }

  /** Watches a running attempt until it exits or reaches its deadline. */
  watch(attempt: Attempt): void {
    const { started, task, attemptId } = attempt;
    if (started === undefined || task === undefined) return;
    // A service's output is a log. That of any other task may be its result, and is kept whole.
    if (getInstance(attempt) !== undefined) this.deps.files?.rotation.start(attemptId);
    attempt.checks = startChecks(attempt, this.deps, this);
    this.getProcessExecutor(attempt).watch(attemptId, started.handle, (end, reported) =>
      this.onExited(attempt, end, reported),
    );
    // The promotion may have come before the cgroups, or just before a crash of the agent.
    if (attempt.isPromoted) this.raisePriority(attempt);
    this.hooks.custom.watched(attempt);
    this.deadlines.arm(attempt);
  }

  /**
   * Applies a new time limit or suspension, and calls `saved` when it is checkpointed. A repeated
   * amendment repeats its signal, because the agent may have crashed before it sent the first.
   */
  amend(attempt: Attempt, amendment: Amendment, saved: () => void): void {
    // The master repeats an amendment until we confirm it, so an old one can follow a newer one.
    if (amendment.revision < (attempt.amendment?.revision ?? 0)) return;
    const limitMs = getLimitMs(attempt);
    attempt.amendment = amendment;
    this.deps.journal.add({ kind: 'amended', attemptId: attempt.attemptId, amendment }, saved);
    // An attempt that is still launching gets its deadline from `watch`, when it has started.
    if (attempt.started === undefined || attempt.stopping !== undefined) return;
    if (amendment.timeoutMs !== limitMs) this.deadlines.arm(attempt);
    if (amendment.isSuspended !== undefined)
      this.forwardSignal(attempt, amendment.isSuspended ? 'SIGSTOP' : 'SIGCONT', 'all');
  }

  /** Returns the time since the attempt started, unaffected by changes of the wall clock. */
  getAgeMs({ started }: Attempt): number {
    return elapsedMs(started!, this.now());
  }

  private now(): Moment {
    return getMoment(this.deps.clock, this.deps.uptime);
  }

  private onLaunched(attempt: Attempt, result: Launched): void {
    this.launchedAtMs.delete(attempt);
    const preparation = this.preparations.get(attempt)!;
    if ('failure' in result) {
      preparation.onFailed(result);
      return;
    }
    preparation.close();
    this.preparations.delete(attempt);
    const { attemptId } = attempt;
    attempt.started = { handle: result, ...this.now() };
    this.deps.journal.add({ kind: 'started', attemptId, ...attempt.started });
    this.watch(attempt);
    attempt.lifecycle.send({ type: 'STARTED' });
  }

  private onExited(attempt: Attempt, end: ProcessEnd, reported?: Status): void {
    const { lifecycle } = attempt;
    attempt.checks?.stop();
    // The command has ended by itself. As an interrupted one, it would be requeued and run twice.
    if (hasOwnResult(attempt, end)) attempt.stopping = undefined;
    // Likewise the calls of a worker. It keeps `stopping`, because it may have been abandoned.
    const hasDied = isWorker(attempt) && end.kind !== 'vanished' && awaitsFirstSignal(attempt);
    const written = this.deps.files?.rotation.ended(attempt.attemptId);
    const { failsOnOom } = attempt.task!.info.command!;
    // A function, because a kill that arrives while the results are stored changes the status.
    const statusNow = () => {
      // The task of a custom executor has no process, and its executor supplies the status.
      if (reported !== undefined) return reported;
      const stopping = hasDied ? undefined : attempt.stopping;
      const status = toTerminalStatus(end, stopping, attempt.memMiBMax, failsOnOom);
      return isRevocable(attempt)
        ? withHostOom(status, end, attempt.task!)
        : withForcedKill(withAllocationCheck(status, end, attempt), attempt);
    };
    const finish = (status: Status) => {
      const counted = status.used ? { ...status, used: { ...status.used, ...written } } : status;
      attempt.end = withTimes(counted, end, attempt.started!, this.now(), this.deps.lastSeen);
      const report =
        attempt.task!.info.command!.keepsReport &&
        this.getProcessExecutor(attempt).readReport?.(attempt.attemptId);
      if (report) attempt.end = { ...attempt.end, ...report };
      lifecycle.send({ type: lifecycle.matches('finalizing') ? 'FINALIZED' : 'EXITED' });
    };
    storeResults(this.deps.files, attempt, statusNow, (status) =>
      checkHostAfterFailure(this.deps, attempt, this.getAgeMs(attempt), status, finish),
    );
    // Most attempts have nothing to store and no failure to explain, and have ended by now.
    if (attempt.end === undefined) lifecycle.send({ type: 'FINALIZATION_BEGUN' });
  }

  // ── Stopping ───────────────────────────────────────────────────────────────────────────

  /** Stops the attempt. If it is stopped more than once, the first cause is reported. */
  stop(
    attempt: Attempt,
    cause: Exclude<StopCause, 'abandoned'>,
    graceMs: number,
    verdict?: Verdict,
  ): void {
    // A stop would cancel the storing of its results, and the command would run again.
    if (graceMs > 0 && isStoringOwnResult(attempt)) {
      this.deps.clock.after(graceMs, () => {
        if (isLive(attempt)) this.stop(attempt, cause, 0, verdict);
      });
      return;
    }
    if (attempt.stopping === undefined)
      this.checkpointStopping(attempt, { cause, graceMs, ...(verdict && { verdict }) });
    // An eviction had left the attempt some time. That ends now, also for a restarted agent.
    else if (attempt.stopping.atAgeMs !== undefined) {
      const { cause, verdict } = attempt.stopping;
      this.checkpointStopping(attempt, { cause, graceMs, ...(verdict && { verdict }) });
    }
    // The chart ignores this if the attempt is already being killed with a grace period at least as
    // short.
    attempt.lifecycle.trySend({ type: 'KILL_REQUESTED', graceMs });
  }

  /** Warns the attempt, and stops it `warningMs` later. Until then it runs. */
  evict(
    attempt: Attempt,
    graceMs: number,
    warningMs: number,
    cause: 'requested' | 'agentShutdown' = 'requested',
    verdict?: Verdict,
  ): void {
    if (isStoringOwnResult(attempt)) this.stop(attempt, cause, warningMs + graceMs, verdict);
    else if (!isUnderWay(attempt) || attempt.task!.executor === 'custom')
      this.stop(attempt, cause, graceMs, verdict);
    else if (attempt.stopping === undefined) {
      const atAgeMs = this.getAgeMs(attempt) + warningMs;
      this.checkpointStopping(attempt, { cause, graceMs, atAgeMs, ...(verdict && { verdict }) });
    }
  }

  /** Call before a rank is stopped for the kill message that has this state. */
  setGangState(attempt: Attempt, state: Attempt['gangState']): void {
    attempt.gangState = state;
    if (state === 'ended' && attempt.started !== undefined && isInterrupted(attempt))
      this.getProcessExecutor(attempt).endStopTracking?.(attempt.started.handle);
  }

  /** Kills the attempt and suppresses its terminal update, overriding any earlier stop cause. */
  abandon(attempt: Attempt): void {
    if (attempt.stopping?.cause === 'abandoned') return;
    const graceMs = isBatch(attempt) ? 0 : getKillGraceMs(attempt);
    this.checkpointStopping(attempt, { cause: 'abandoned', graceMs });
    attempt.lifecycle.send({ type: 'ABANDONED', graceMs });
  }

  /**
   * Signals only after the stop reason is saved. Otherwise a recovered agent would mistake
   * the exit for the task's own.
   */
  signal(attempt: Attempt, signal: 'SIGTERM' | 'SIGKILL'): void {
    if (attempt.started === undefined || attempt.stopping?.saved !== true) return;
    if (signal === 'SIGTERM' && this.hooks.custom.shutDown(attempt)) return;
    const { handle } = attempt.started;
    const executor = this.getProcessExecutor(attempt);
    // Who gets the first signal depends on the kind of task; SIGKILL always goes to all processes.
    const { terminatesCommandOnly, killSignal } = attempt.task?.info.command ?? {};
    const isInstance = getInstance(attempt) !== undefined;
    if (signal === 'SIGKILL' || mayBeSuperseded(attempt)) {
      if (isInstance) attempt.killedAfterMs ??= attempt.lifecycle.snapshot().context.graceMs;
      executor.signal(handle, 'SIGKILL');
      // A killed process needs cpu time to exit.
      this.raisePriority(attempt);
    } else if (executor.terminate === undefined) executor.signal(handle, signal);
    else if (terminatesCommandOnly)
      executor.terminate(handle, isInstance ? killSignal : (killSignal ?? signal), 'command');
    else if (isInstance || killSignal) executor.terminate(handle, killSignal, 'topmost');
    // As in Mesos, all processes of another framework's task get the signal.
    else executor.terminate(handle, signal, attempt.task?.origin?.framework ? 'all' : 'topmost');
    // A stopped process does not handle SIGTERM.
    if (attempt.amendment?.isSuspended) this.forwardSignal(attempt, 'SIGCONT', 'all');
  }

  private checkpointStopping(attempt: Attempt, reason: Stopping): void {
    if (attempt.killCause !== undefined) reason = { ...reason, killCause: attempt.killCause };
    const stopping = { ...reason, saved: false, isFirst: attempt.stopping === undefined };
    if (attempt.stopping?.atAgeMs !== undefined) attempt.deadline?.cancel();
    attempt.stopping = stopping;
    if (stopping.isFirst && attempt.started !== undefined && isInterrupted(attempt))
      this.getProcessExecutor(attempt).trackStop?.(attempt.started.handle);
    attempt.transfer?.cancel();
    attempt.checks?.stop();
    const { attemptId } = attempt;
    if (attempt.lifecycle.matches('launching')) {
      this.getProcessExecutor(attempt).abandon?.(attemptId);
      if (reason.graceMs === 0) this.raisePriority(attempt);
    }
    const onSaved = () => {
      timer.cancel();
      if (stopping.saved) return;
      stopping.saved = true;
      if (attempt.stopping === stopping) this.onStoppingSaved(attempt);
    };
    const timer = this.deps.clock.after(JOURNAL_WAIT_MS, () => {
      if (attempt.started !== undefined)
        this.deps.processes.stopNotes?.write(attemptId, reason.cause);
      onSaved();
    });
    this.deps.journal.add({ kind: 'stopping', attemptId, ...reason }, onSaved);
  }

  /**
   * The chart has moved on while the reason was being written, and `signal` has sent nothing. So we
   * now do what its state asks for. An attempt that is still `running` was evicted, and has time left.
   */
  private onStoppingSaved(attempt: Attempt): void {
    if (attempt.lifecycle.matches('terminating')) this.signal(attempt, 'SIGTERM');
    else if (attempt.lifecycle.matches('killing')) this.signal(attempt, 'SIGKILL');
    else if (attempt.lifecycle.matches('running')) this.deadlines.arm(attempt);
    else this.preparations.get(attempt)?.giveUp();
  }

  private getExecutor({ task, attemptId }: Attempt): Executor {
    assert(task !== undefined, `the launch of ${attemptId} was rejected`);
    return this.executors[task.executor];
  }

  private getProcessExecutor(attempt: Attempt): ProcessBackedExecutor {
    const executor = this.getExecutor(attempt);
    assert(!executor.instant, `${attempt.attemptId} has no process`);
    return executor;
  }
}
