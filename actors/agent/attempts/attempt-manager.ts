/**
 * The attempt manager: keeps the attempts that launch-admission.ts accepts, checkpoints each before it
 * starts, and creates a status update for every change. Each attempt's statechart owns its state.
 * The chart's actions are implemented here and, if they involve the process, in attempt-runner.ts.
 */

import { attemptMachine } from '#machines/agent/attempt.ts';
import type { AttemptReport, MasterMessages } from '#protocol/agents/messages.ts';
import { assert } from '#protocol/core/errors.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { fromMesos } from '#protocol/resources/mesos-resources.ts';
import {
  addResources,
  contains,
  isNegative,
  NOTHING,
  type Resources,
  subtractResources,
} from '#protocol/resources/resources.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import { Lifecycle } from '../../core/lifecycle.ts';
import type { Clock } from '../../ports/actor.ts';
import type { Inspection } from '../../ports/inspection.ts';
import type { Processes } from '../../ports/processes.ts';
import type { TaskFiles } from '../../ports/task-files.ts';
import type { Journal } from '../checkpoint/journal.ts';
import { type JournalRecord, type Replayed, toRecords } from '../checkpoint/records.ts';
import type { Executors } from '../executors/contract.ts';
import {
  type Attempt,
  getAllocation,
  getKillGraceMs,
  isLive,
  isRevocable,
  isWorker,
} from '../model/attempt.ts';
import type { AttemptLookup } from '../model/attempt-control.ts';
import {
  alreadyEnded,
  formatResources,
  getNeverStartedStatus,
  killedBeforeLaunch,
} from '../model/launch-rejections.ts';
import type { Uptime } from '../model/run-time.ts';
import type { Status, Verdict } from '../model/status.ts';
import type { AssignedTask } from '../model/task.ts';
import type { StatusUpdateManager } from '../status-updates/status-update-manager.ts';
import { getStartingStatus, hasSource } from './attempt-files.ts';
import type { AttemptHooks } from './attempt-hooks.ts';
import { AttemptRunner } from './attempt-runner.ts';
import type { HostFailureDeps } from './host-failure.ts';
import { type AdmissionDeps, LaunchAdmission } from './launch-admission.ts';
import { LaunchQueue, type LaunchQueueDeps } from './launch-queue.ts';
import { buildAttemptReports, recoverAttempts, toCheckpoint } from './recovery.ts';
import { RevocableLedger } from './revocable-ledger.ts';
import { SeriesManager } from './series-manager.ts';
import { Tombstones } from './tombstones.ts';
import { UnreadResults } from './unread-results.ts';
import { WorkerEnds } from './worker-ends.ts';

export interface AttemptManagerDeps extends AdmissionDeps, LaunchQueueDeps, HostFailureDeps {
  getTotal(): Resources;
  readonly ip?: string | undefined;
  readonly clock: Clock;
  readonly lastSeen?: Uptime | undefined;
  readonly journal: Journal;
  readonly updates: StatusUpdateManager;
  readonly executors: Executors;
  readonly files?: TaskFiles | undefined;
  readonly processes: Processes;
  readonly inspection?: Inspection | undefined;
  createHooks(attempts: AttemptManager): AttemptHooks;
  /** The allocation or the set of live attempts may have changed. */
  onChanged(): void;
  /** The attempt's terminal update has been created. */
  onEnded(attempt: Attempt, status: Status): void;
  /** The attempt has been removed. Its sandbox is kept for a while. */
  onRemoved(attempt: Attempt): void;
}

export class AttemptManager implements AttemptLookup {
  private readonly deps: AttemptManagerDeps;
  private readonly attempts = new Map<AttemptId, Attempt>();
  readonly runner: AttemptRunner;
  readonly hooks: AttemptHooks;
  readonly series: SeriesManager;
  readonly revocable = new RevocableLedger({
    getAvailable: () => this.available,
    kill: (attempt, verdict) => this.revoke(attempt, verdict),
    onWaiting: (attemptId, evicted) =>
      this.deps.log.info('launch waits for evicted attempts', { attemptId, evicted }),
  });
  readonly admission: LaunchAdmission;
  readonly workerEnds: WorkerEnds;
  private readonly tombstones: Tombstones;
  private readonly unread: UnreadResults;
  private readonly launchQueue: LaunchQueue;
  private readonly machine: typeof attemptMachine;
  /** The resources of all live ordinary attempts. Only this class changes it. */
  allocated: Resources = NOTHING;

  constructor(deps: AttemptManagerDeps) {
    this.deps = deps;
    this.hooks = deps.createHooks(this);
    this.runner = new AttemptRunner(deps, this.hooks);
    this.launchQueue = new LaunchQueue(deps, this.runner);
    this.tombstones = new Tombstones(deps.journal);
    this.workerEnds = new WorkerEnds(deps.journal);
    this.unread = new UnreadResults(deps.updates, this.runner);
    this.admission = new LaunchAdmission(deps, this, this.unread);
    this.series = new SeriesManager({
      clock: deps.clock,
      getAttempt: (attemptId) => this.attempts.get(attemptId),
      start: (attempt) => this.startInSeries(attempt),
      reject: (attempt, verdict) => this.runner.stop(attempt, 'failed', 0, verdict),
      onDrained: () => deps.updates.sendWhenSaved(),
    });
    const withAttempt = (effect: (attempt: Attempt) => void) => {
      return ({ context }: { context: { attemptId: string } }) =>
        effect(this.attempts.get(context.attemptId as AttemptId)!);
    };
    this.machine = attemptMachine.provide({
      actions: {
        launch: withAttempt((attempt) => this.runner.launch(attempt)),
        reportStarting: withAttempt((attempt) => this.report(attempt, getStartingStatus(attempt))),
        // A launch that is not slow yet reports nothing.
        reportStep: withAttempt((attempt) => {
          if (deps.updates.last(attempt.attemptId)?.state === 'TASK_STARTING')
            this.report(attempt, getStartingStatus(attempt));
        }),
        reportRunning: withAttempt((attempt) =>
          this.report(attempt, this.runner.getRunningStatus(attempt)),
        ),
        reportKilling: withAttempt((attempt) => this.report(attempt, { state: 'TASK_KILLING' })),
        reportEnd: withAttempt((attempt) => this.reportEnd(attempt)),
        terminate: withAttempt((attempt) => this.runner.signal(attempt, 'SIGTERM')),
        forceKill: withAttempt((attempt) => this.runner.signal(attempt, 'SIGKILL')),
        forget: withAttempt((attempt) => this.forget(attempt)),
      },
    });
  }

  // ── Master messages ───────────────────────────────────────────────────────────────────────────────────────

  launch(message: MasterMessages['launch']): void {
    const { attemptId, revocable } = message;
    // The master repeats a launch until it gets an update, so ours may have been lost. If it has
    // promoted a revocable attempt meanwhile, the repeated launch lacks `revocable`.
    if (this.attempts.has(attemptId)) {
      if (!revocable) this.promote(attemptId);
      this.deps.updates.resend(attemptId);
      return;
    }
    if (this.isFull(attemptId)) return;
    const task = this.admission.decide(message);
    if (task === undefined) return;
    if ('state' in task) {
      this.reject(attemptId, task);
      return;
    }
    const attempt = this.admit(attemptId, task);
    const record = { kind: 'launch', task } as const;
    if (task.info.series !== undefined) {
      this.deps.journal.add(record, () => this.series.enqueue(attempt));
      return;
    }
    this.allocate(attempt);
    // A process starts only after its launch is on disk, or a restarted agent would not know it.
    // An instant executor leaves nothing behind, and so need not wait for the disk.
    if (this.runner.isInstant(task.executor)) {
      this.deps.journal.add(record);
      this.runner.begin(attempt);
    } else this.deps.journal.add(record, () => this.enqueueLaunch(attempt));
  }

  /** Queues a checkpointed attempt for its launch. */
  enqueueLaunch(attempt: Attempt): void {
    this.launchQueue.add(attempt);
  }

  kill(attemptId: AttemptId, graceMs: number): void {
    const attempt = this.attempts.get(attemptId);
    if (attempt !== undefined) {
      if (isLive(attempt)) this.runner.stop(attempt, 'requested', graceMs);
      else this.deps.updates.resend(attemptId);
      return;
    }
    if (this.isFull(attemptId)) return;
    // A master that kills an unknown attempt is waiting for a terminal update, so create one.
    this.reject(attemptId, this.tombstones.has(attemptId) ? alreadyEnded : killedBeforeLaunch);
  }

  /** Does nothing while an attempt that the master has given up still has the cpus. */
  promote(attemptId: AttemptId): void {
    const attempt = this.attempts.get(attemptId);
    // The master repeats `promote`, so it can arrive after the attempt was evicted or has ended.
    if (attempt === undefined || attempt.stopping !== undefined) return;
    if (!contains(this.available, attempt.resources) || !this.revocable.remove(attempt)) return;
    attempt.isPromoted = true;
    this.allocate(attempt);
    this.deps.journal.add({ kind: 'promoted', attemptId }, () =>
      this.runner.raisePriority(attempt),
    );
  }

  /** Kills a revocable attempt at once. */
  revoke(attempt: Attempt, verdict: Verdict): void {
    // An executor may take any time to kill a task of its own.
    const { isCustom, executor } = attempt.task?.membership ?? {};
    const ofExecutor = isCustom ? this.attempts.get(executor!) : undefined;
    for (const each of [attempt, ofExecutor])
      if (each && this.revocable.attempts.has(each)) this.runner.stop(each, 'failed', 0, verdict);
  }

  /** Kills an attempt that the master has given up, without further status updates, unless it may have succeeded. */
  abandon(attemptId: AttemptId): void {
    const attempt = this.attempts.get(attemptId);
    if (attempt === undefined) {
      // Its launch may still be on its way, and must be refused when it arrives.
      this.tombstones.add(attemptId);
      return;
    }
    if (this.unread.keep(attempt)) return;
    this.deps.updates.forget(attemptId);
    this.runner.abandon(attempt);
  }

  onAcknowledged(attemptId: AttemptId): void {
    this.attempts.get(attemptId)?.lifecycle.send({ type: 'ACKNOWLEDGED' });
  }

  // ── Recovery and shutdown ─────────────────────────────────────────────────────────────────────────

  /**
   * Recovers the attempts of the previous agent process. Those that had not started wait for
   * `resume`.
   */
  recover(replayed: Replayed): void {
    this.tombstones.restore(replayed.forgotten);
    this.workerEnds.restore(replayed.workerEnds);
    recoverAttempts(replayed.attempts.values(), {
      updates: this.deps.updates,
      runner: this.runner,
      admit: (attemptId, task, state) => this.admit(attemptId, task, state),
      allocate: (attempt) => this.allocate(attempt),
      report: (attempt, status) => this.report(attempt, status),
      series: this.series,
      bootId: this.deps.uptime?.().bootId,
    });
    this.hooks.volumes.recovered();
  }

  /**
   * Launches the attempts that were deferred by a restart or a pause. Called only after
   * registration, when the master has listed the attempts that it abandoned in the meantime.
   */
  resume(): void {
    this.revocable.dropWaiting();
    if (!this.admission.isClosed) this.launchQueue.resume(this.attempts.values());
  }

  /** Rejects all further launches, because the agent is shutting down. */
  stopAdmitting(): void {
    this.admission.isClosed = true;
    this.runner.giveUpSlowLaunches();
  }

  /** Must be called before the journal's commit. */
  endTurn(): void {
    // A kept attempt may have failed by now, or turned out to be still running.
    for (const attemptId of this.unread.attemptIds) this.abandon(attemptId);
    // If we have lost contact with the master meanwhile, we drop the launch. The master sends it
    // again after our registration, unless it has given the launch up.
    for (const launch of this.revocable.takeWaiting())
      if (this.deps.mayLaunch()) this.launch(launch);
    this.launchQueue.advance();
    this.hooks.groups.endTurn();
    this.series.endTurn();
    this.tombstones.endTurn();
  }

  // ── Queries ───────────────────────────────────────────────────────────────────────────────────────────────

  get available(): Resources {
    return subtractResources(this.deps.getTotal(), this.allocated);
  }

  countByState(): ReadonlyMap<string, number> {
    const counts = new Map<string, number>();
    for (const attemptId of this.attempts.keys()) {
      const state = this.deps.updates.last(attemptId)?.state ?? 'TASK_STAGING';
      counts.set(state, (counts.get(state) ?? 0) + 1);
    }
    return counts;
  }

  get size(): number {
    return this.attempts.size;
  }

  ids(): Iterable<AttemptId> {
    return this.attempts.keys();
  }

  get(attemptId: AttemptId): Attempt | undefined {
    return this.attempts.get(attemptId);
  }

  hasTombstone(attemptId: AttemptId): boolean {
    return this.tombstones.has(attemptId);
  }

  has(attemptId: AttemptId): boolean {
    return this.attempts.has(attemptId);
  }

  /** Returns the attempt if its process has started and not ended. */
  running(attemptId: AttemptId): Attempt | undefined {
    const attempt = this.attempts.get(attemptId);
    return attempt?.started !== undefined && isLive(attempt) ? attempt : undefined;
  }

  isLive(attemptId: AttemptId): boolean {
    const attempt = this.attempts.get(attemptId);
    return attempt !== undefined && isLive(attempt);
  }

  *live(): Iterable<Attempt> {
    for (const attempt of this.attempts.values()) if (isLive(attempt)) yield attempt;
  }

  reports(): AttemptReport[] {
    return buildAttemptReports(this.attempts.values(), this.deps.updates);
  }

  *records(): Iterable<JournalRecord> {
    yield this.tombstones.record();
    yield* this.workerEnds.records();
    for (const attempt of this.attempts.values())
      yield* toRecords(toCheckpoint(attempt, this.deps.updates));
  }

  /** Throws InvariantError if the running total of allocated resources is wrong. */
  invariants(): void {
    const ordinary = [...this.attempts.values()].filter((attempt) => !isRevocable(attempt));
    const counted = ordinary.map(getAllocation).reduce(addResources, NOTHING);
    assert(
      this.revocable.attempts.size === 0 || !isNegative(this.revocable.free),
      'revocable attempts oversubscribe a resource other than cpus',
    );
    assert(
      contains(this.allocated, counted) && contains(counted, this.allocated),
      `resource accounting mismatch: total is ${formatResources(this.allocated)}, but the attempts sum to ${formatResources(counted)}`,
    );
  }

  // ── Statechart actions ──────────────────────────────────────────────────────────────────────────────────

  private reportEnd(attempt: Attempt): void {
    const { attemptId, task, resources } = attempt;
    attempt.deadline?.cancel();
    if (!this.revocable.remove(attempt))
      this.allocated = subtractResources(this.allocated, resources);
    // `end` is unset if the attempt was stopped while it waited for its launch.
    const status = attempt.end ?? getNeverStartedStatus(attempt);
    const isRoutine = task?.info.series !== undefined && status.state === 'TASK_FINISHED';
    if (task?.executor === 'process' && !isRoutine)
      this.deps.log.info('attempt ended', { attemptId, state: status.state });
    if (isWorker(attempt)) this.workerEnds.add(attemptId, status);
    // Hooks first, so that an executor's tasks end before the executor does.
    this.hooks.ended(attempt, status);
    this.report(attempt, status);
    this.deps.onEnded(attempt, status);
    this.deps.onChanged();
  }

  private forget(attempt: Attempt): void {
    const { attemptId } = attempt;
    this.attempts.delete(attemptId);
    this.unread.attemptIds.delete(attemptId);
    this.deps.updates.forget(attemptId);
    this.tombstones.add(attemptId);
    if (attempt.task?.info.command?.inputs) this.deps.files?.dropInputs(attemptId);
    if (hasSource(attempt)) this.deps.files?.sources.release(attemptId);
    this.hooks.volumes.onRemoved(attempt);
    this.deps.onRemoved(attempt);
    this.deps.onChanged();
  }

  // ── Internals ────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Even a rejection adds an attempt to the next registration, so the message is dropped. The
   * master retries it.
   */
  private isFull(attemptId: AttemptId): boolean {
    if (this.attempts.size < limits.attemptsPerAgent) return false;
    const { size } = this.attempts;
    this.deps.log.warn('attempt limit reached: message dropped', { attemptId, size });
    return true;
  }

  /**
   * Ends an attempt without starting it: it does not fit, is invalid, or was killed before its
   * launch arrived.
   */
  private reject(attemptId: AttemptId, status: Status): void {
    this.deps.log.warn('launch rejected', { attemptId, reason: status.message });
    const attempt = this.admit(attemptId, undefined);
    attempt.end = status;
    this.deps.journal.add({ kind: 'refused', attemptId });
    attempt.lifecycle.send({ type: 'REFUSED' });
  }

  private admit(
    attemptId: AttemptId,
    task: AssignedTask | undefined,
    state?: 'running' | 'ended',
  ): Attempt {
    const input = { attemptId, graceMs: getKillGraceMs({ task }) };
    const attempt: Attempt = {
      attemptId,
      task,
      resources: NOTHING,
      lifecycle: new Lifecycle(this.machine, {
        id: `attempt.${attemptId}`,
        clock: this.deps.clock,
        inspection: this.deps.inspection,
        input,
        ...(state !== undefined && {
          snapshot: this.machine.resolveState({
            value: state,
            context: { ...input, abandoned: false },
          }),
        }),
      }),
    };
    this.attempts.set(attemptId, attempt);
    this.hooks.admitted(attempt);
    return attempt;
  }

  private report(attempt: Attempt, status: Status): void {
    const { attemptId } = attempt;
    // Only a custom executor reports the non-terminal states of its tasks.
    if (attempt.task?.executor === 'custom' && !isFinal(status.state)) return;
    if (attempt.stopping?.cause === 'abandoned') return;
    const { state: before, message } = this.deps.updates.last(attemptId) ?? {};
    const isNextStep = before === 'TASK_STARTING' && message !== status.message;
    if (before === status.state && !isNextStep) return;
    assert(
      before === undefined || !isFinal(before),
      `attempt ${attemptId} has ended as ${before}, and cannot become ${status.state}`,
    );
    // The tasks of a series are so short that a disk write and a message for each update would cost
    // more than they do. Their updates may therefore be held back and sent together
    // (docs/design/scheduling.md#what-a-series-preserves).
    const isPrefetched = attempt.task?.info.series !== undefined;
    const isStart = !isFinal(status.state);
    const canDefer =
      attempt.stopping === undefined &&
      (this.series.hasSuccessors(attempt) || (isPrefetched && isStart));
    this.deps.updates.create(attemptId, attempt.checks?.withResults(status) ?? status, canDefer);
    // The first attempt of a series was launched like any other task, so recovery starts it if the
    // journal does not say that it has started. After a crash of the host it would then run twice.
    // Waiting for the journal, even with nothing to do afterwards, writes its start in this turn.
    if (canDefer && isStart && !isPrefetched) this.deps.journal.whenSaved(() => undefined);
  }

  private startInSeries(attempt: Attempt): boolean {
    if (!contains(this.revocable.free, fromMesos(attempt.task!.info.resources))) return false;
    this.allocate(attempt);
    this.enqueueLaunch(attempt);
    return true;
  }

  private allocate(attempt: Attempt): void {
    attempt.resources = fromMesos(attempt.task!.info.resources);
    if (isRevocable(attempt)) this.revocable.add(attempt);
    else this.allocated = addResources(this.allocated, attempt.resources);
    this.deps.onChanged();
  }
}
