/**
 * The attempts of this agent: admits them within its resources, notes each on disk before it is started, and makes
 * a status update of everything that becomes of it. Each attempt's chart owns its state; its effects are here and, where
 * they concern what runs, in execution.ts.
 */
import { attemptMachine } from '../../../machines/agent/attempt.ts';
import type { AttemptReport, MasterOrders } from '../../../protocol/agents/orders.ts';
import { assert } from '../../../protocol/core/errors.ts';
import type { AttemptId } from '../../../protocol/core/ids.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { fromMesos } from '../../../protocol/resources/entries.ts';
import {
  addResources,
  contains,
  NOTHING,
  type Resources,
  subtractResources,
} from '../../../protocol/resources/resources.ts';
import { isFinal } from '../../../protocol/tasks/task-states.ts';
import { Lifecycle } from '../../core/lifecycle.ts';
import type { Clock, Logger } from '../../ports/actor.ts';
import type { Inspection } from '../../ports/inspection.ts';
import type { Processes } from '../../ports/processes.ts';
import type { TaskFiles } from '../../ports/task-files.ts';
import type { Seal } from '../../shared/auth/seal.ts';
import type { Executors } from '../executors/contract.ts';
import { readCustomTask } from '../executors/custom/translation.ts';
import { type OrderedTask, readTask } from '../launch/task-process.ts';
import { type Attempt, holds, isLive, killGraceMsOf } from './attempt.ts';
import type { Journal } from './checkpoint/journal.ts';
import {
  type CheckpointedAttempt,
  hasEnded,
  type JournalRecord,
  type Replayed,
  recordsOf,
  stoppingOf,
} from './checkpoint/records.ts';
import { Execution } from './execution.ts';
import { Forgotten } from './forgotten.ts';
import {
  doesNotFit,
  inWords,
  killedBeforeLaunch,
  lostBeforeReport,
  neverRanHere,
  notUnderstood,
  overLongSince,
  secretsLost,
  statusOfNeverStarted,
} from './refusals.ts';
import type { Uptime } from './run-time.ts';
import type { Status, StatusUpdates } from './status-updates.ts';
import type { Ties } from './ties.ts';

/** What an executor has been given will start, even if it is given up meanwhile: the others wait here. */
const LAUNCHING_MAX = 8;

export interface AttemptsOptions {
  readonly total: Resources;
  readonly clock: Clock;
  readonly uptime?: (() => Uptime) | undefined;
  readonly log: Logger;
  readonly journal: Journal;
  readonly updates: StatusUpdates;
  readonly executors: Executors;
  readonly files?: TaskFiles | undefined;
  readonly seal: Seal;
  readonly processes: Pick<Processes, 'probe'>;
  readonly inspection?: Inspection | undefined;
  tiesOf(attempts: Attempts): Ties;
  /** Adds its account and its GPUs, or says why it cannot have them. */
  equip(task: OrderedTask, order: MasterOrders['launch']): OrderedTask | Status;
  /** Not while the agent may have missed that an attempt was given up: see `Registration.mayLaunch`. */
  mayLaunch(): boolean;
  /** What is held, or whether anything lives, may have changed. */
  changed(): void;
  /** Its last update has been made. */
  ended(attempt: Attempt, status: Status): void;
  /** Gone for good; its sandbox is kept for a while. */
  forgotten(attempt: Attempt): void;
}

export class Attempts {
  private readonly options: AttemptsOptions;
  private readonly attempts = new Map<AttemptId, Attempt>();
  readonly execution: Execution;
  readonly ties: Ties;
  private readonly forgotten: Forgotten;
  /** Ordered before a restart or before the agent stood still, and surely not started. */
  private readonly waitingForResume = new Set<AttemptId>();
  /** On disk, and to be launched next. */
  private readonly line: Attempt[] = [];
  private readonly machine: typeof attemptMachine;
  private held: Resources = NOTHING;
  /** Since this process began. */
  launchesRefused = 0;
  private leaving = false;

  constructor(options: AttemptsOptions) {
    this.options = options;
    this.ties = options.tiesOf(this);
    this.execution = new Execution(options, this.ties);
    this.forgotten = new Forgotten(options.journal);
    const of = (effect: (attempt: Attempt) => void) => {
      return ({ context }: { context: { attemptId: string } }) =>
        effect(this.attempts.get(context.attemptId as AttemptId)!);
    };
    this.machine = attemptMachine.provide({
      actions: {
        launch: of((attempt) => this.execution.launch(attempt)),
        reportStarting: of((attempt) => this.note(attempt, { state: 'TASK_STARTING' })),
        reportRunning: of((attempt) => this.note(attempt, this.execution.statusOfRunning(attempt))),
        reportKilling: of((attempt) => this.note(attempt, { state: 'TASK_KILLING' })),
        reportEnd: of((attempt) => this.reportEnd(attempt)),
        terminate: of((attempt) => this.execution.signal(attempt, 'SIGTERM')),
        forceKill: of((attempt) => this.execution.signal(attempt, 'SIGKILL')),
        forget: of((attempt) => this.forget(attempt)),
      },
    });
  }

  // ── What masters order ────────────────────────────────────────────────────────────────────────────────────

  launch(order: MasterOrders['launch']): void {
    const { attemptId, info, executor, origin } = order;
    if (this.attempts.has(attemptId)) {
      this.options.updates.repeat(attemptId);
      return;
    }
    if (this.forgotten.has(attemptId)) {
      this.options.log.info('repeated launch of an ended attempt ignored', { attemptId });
      return;
    }
    if (this.isFull(attemptId)) return;
    const read = order.membership?.isCustom
      ? readCustomTask(info)
      : readTask(info, this.options.seal);
    if ('problem' in read) {
      this.launchesRefused += 1;
      this.refuse(attemptId, notUnderstood(read.problem));
      return;
    }
    const tied = this.ties.tie(
      { attemptId, info: read, executor, ...(origin && { origin }) },
      order,
    );
    const task =
      this.refusalOf(tied.info) ?? this.ties.refusalOf(order) ?? this.options.equip(tied, order);
    if ('state' in task) {
      this.launchesRefused += 1;
      this.refuse(attemptId, task);
      return;
    }
    const attempt = this.admit(attemptId, task);
    this.hold(attempt);
    const record = { kind: 'launch', task } as const;
    if (this.execution.isInstant(task.executor)) {
      this.options.journal.add(record);
      this.execution.begin(attempt);
    } else this.options.journal.add(record, () => this.putInLine(attempt));
  }

  /** It is on disk. */
  putInLine(attempt: Attempt): void {
    this.line.push(attempt);
    this.beginNext();
  }

  kill(attemptId: AttemptId, graceMs: number): void {
    const attempt = this.attempts.get(attemptId);
    if (attempt !== undefined) {
      if (isLive(attempt)) this.execution.stop(attempt, 'ordered', graceMs);
      else this.options.updates.repeat(attemptId);
      return;
    }
    if (this.isFull(attemptId)) return;
    // Whoever asks for what is forgotten is waiting for an end that it has not been told of.
    this.refuse(attemptId, this.forgotten.has(attemptId) ? overLongSince : killedBeforeLaunch);
  }

  /** Its task was decided without it: killed, and nothing more is said of it. */
  giveUp(attemptId: AttemptId): void {
    const attempt = this.attempts.get(attemptId);
    if (attempt === undefined) {
      this.forgotten.add(attemptId);
      return;
    }
    this.options.updates.forget(attemptId);
    this.execution.giveUp(attempt);
  }

  settled(attemptId: AttemptId): void {
    this.attempts.get(attemptId)?.lifecycle.send({ type: 'ACKNOWLEDGED' });
  }

  // ── The agent's own start and end ─────────────────────────────────────────────────────────────────────────

  /** Goes on with what a former run left. What had not been started waits for `resume`. */
  recover(replayed: Replayed): void {
    this.forgotten.restore(replayed.forgotten);
    // Custom executors before their tasks, whose orders may have come first.
    const rankOf = ({ task }: CheckpointedAttempt) => (task?.program === undefined ? 1 : 0);
    for (const left of [...replayed.attempts.values()].sort((a, b) => rankOf(a) - rankOf(b))) {
      this.options.updates.restore(left.attemptId, left.updates, left.lastUpdate);
      this.recoverAttempt(left);
    }
    this.ties.volumes.recovered();
  }

  /**
   * Launches what was ordered but not started before a restart, or before the agent stood still: only once a master has
   * said, at registration, which attempts are given up, since their tasks may have been decided in the meantime.
   */
  resume(): void {
    if (this.leaving) return;
    for (const attemptId of this.waitingForResume) {
      this.options.log.info('launching what was ordered before', { attemptId });
      const attempt = this.attempts.get(attemptId);
      if (attempt !== undefined) this.execution.begin(attempt);
    }
    this.waitingForResume.clear();
  }

  /** The agent stops. */
  admitNoMore(): void {
    this.leaving = true;
  }

  /** At the end of a turn, before the journal's commit. */
  endTurn(): void {
    this.ties.groups.endTurn();
    this.beginNext();
    this.forgotten.endTurn();
  }

  // ── Questions ─────────────────────────────────────────────────────────────────────────────────────────────

  get heldNow(): Resources {
    return this.held;
  }

  get available(): Resources {
    return subtractResources(this.options.total, this.held);
  }

  /** How many there are in each state. */
  countByState(): ReadonlyMap<string, number> {
    const counts = new Map<string, number>();
    for (const attemptId of this.attempts.keys()) {
      const state = this.options.updates.last(attemptId)?.state ?? 'TASK_STAGING';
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

  wasForgotten(attemptId: AttemptId): boolean {
    return this.forgotten.has(attemptId);
  }

  has(attemptId: AttemptId): boolean {
    return this.attempts.has(attemptId);
  }

  /** One whose process has been started and has not ended. */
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
    const reports: AttemptReport[] = [];
    for (const attempt of this.attempts.values()) {
      // Given up before: it is on its way out, and nobody asks for it.
      if (attempt.stopping?.cause === 'givenUp') continue;
      const { attemptId, resources } = attempt;
      reports.push({
        attemptId,
        state: this.options.updates.last(attemptId)?.state ?? 'TASK_STAGING',
        resources,
        unacknowledged: this.options.updates.unacknowledged(attemptId),
      });
    }
    return reports;
  }

  *records(): Iterable<JournalRecord> {
    yield this.forgotten.record();
    for (const attempt of this.attempts.values()) yield* recordsOf(this.checkpointOf(attempt));
  }

  /** What `held` must be, counted again: for `invariants`. */
  private heldAnew(): Resources {
    let held = NOTHING;
    for (const attempt of this.attempts.values()) held = addResources(held, holds(attempt));
    return held;
  }

  /** Throws InvariantError when the sum of what is held is wrong. */
  invariants(): void {
    const counted = this.heldAnew();
    assert(
      contains(this.held, counted) && contains(counted, this.held),
      `held ${inWords(this.held)}, but the attempts hold ${inWords(counted)}`,
    );
  }

  // ── Effects of the chart ──────────────────────────────────────────────────────────────────────────────────

  private reportEnd(attempt: Attempt): void {
    const { attemptId, task, resources } = attempt;
    attempt.deadline?.cancel();
    this.held = subtractResources(this.held, resources);
    const status = attempt.end ?? statusOfNeverStarted(attempt);
    if (task?.executor === 'process')
      this.options.log.info('attempt ended', { attemptId, state: status.state });
    // The tasks of an executor end before it.
    this.ties.ended(attempt, status);
    this.note(attempt, status);
    this.options.ended(attempt, status);
    this.options.changed();
  }

  private forget(attempt: Attempt): void {
    const { attemptId } = attempt;
    this.attempts.delete(attemptId);
    this.options.updates.forget(attemptId);
    this.forgotten.add(attemptId);
    if (attempt.task?.info.command?.inputs) this.options.files?.dropInputs(attemptId);
    this.ties.volumes.forgotten(attempt);
    this.options.forgotten(attempt);
    this.options.changed();
  }

  // ── Inside ────────────────────────────────────────────────────────────────────────────────────────────────

  /** Even a refusal is one attempt more in the next registration. The master orders again what was not answered. */
  private isFull(attemptId: AttemptId): boolean {
    if (this.attempts.size < limits.attemptsPerAgent) return false;
    const { size } = this.attempts;
    this.options.log.warn('order for one attempt too many left unanswered', { attemptId, size });
    return true;
  }

  private refusalOf(info: OrderedTask['info']): Status | undefined {
    if (this.leaving) return neverRanHere;
    if (info.command?.secrets_id && !info.command.secrets) return secretsLost;
    const asked = fromMesos(info.resources);
    if (!contains(this.available, asked))
      return doesNotFit(
        `the agent has less than was asked for: available ${inWords(this.available)}, asked ${inWords(asked)}`,
      );
    return undefined;
  }

  /** For how long they have waited, or the agent stood still, is not known. */
  private beginNext(): void {
    while (this.line.length > 0 && this.execution.launching() < LAUNCHING_MAX) {
      const attempt = this.line.shift()!;
      if (this.options.mayLaunch()) this.execution.begin(attempt);
      else this.waitingForResume.add(attempt.attemptId);
    }
  }

  /** Never started: one that does not fit, or that was to be killed before it was known. */
  private refuse(attemptId: AttemptId, status: Status): void {
    this.options.log.warn('attempt refused', { attemptId, message: status.message });
    const attempt = this.admit(attemptId, undefined);
    attempt.end = status;
    this.options.journal.add({ kind: 'refused', attemptId });
    attempt.lifecycle.send({ type: 'REFUSED' });
  }

  private admit(
    attemptId: AttemptId,
    task: OrderedTask | undefined,
    state?: 'running' | 'ended',
  ): Attempt {
    const input = { attemptId, graceMs: killGraceMsOf({ task }) };
    const attempt: Attempt = {
      attemptId,
      task,
      resources: task === undefined ? NOTHING : fromMesos(task.info.resources),
      lifecycle: new Lifecycle(this.machine, {
        id: `attempt.${attemptId}`,
        clock: this.options.clock,
        inspection: this.options.inspection,
        input,
        ...(state !== undefined && {
          snapshot: this.machine.resolveState({
            value: state,
            context: { ...input, givenUp: false },
          }),
        }),
      }),
    };
    this.attempts.set(attemptId, attempt);
    this.ties.admitted(attempt);
    return attempt;
  }

  private note(attempt: Attempt, status: Status): void {
    const { attemptId } = attempt;
    // Whether it runs, only its executor can say.
    if (attempt.task?.executor === 'custom' && !isFinal(status.state)) return;
    if (attempt.stopping?.cause === 'givenUp') return;
    if (this.options.updates.last(attemptId)?.state === status.state) return;
    this.options.updates.note(attemptId, attempt.checks?.addedTo(status) ?? status);
  }

  private recoverAttempt(left: CheckpointedAttempt): void {
    const { attemptId, task, stopping } = left;
    if (task === undefined || hasEnded(left)) {
      const attempt = this.admit(attemptId, task, 'ended');
      attempt.stopping = stopping && { ...stopping, saved: true };
      // Its last update had not been made, or had been acknowledged, when the agent was killed.
      if (!hasEnded(left)) this.note(attempt, lostBeforeReport);
      else if (left.updates.length === 0) attempt.lifecycle.send({ type: 'ACKNOWLEDGED' });
      if (stopping?.cause === 'givenUp')
        attempt.lifecycle.offer({ type: 'GIVEN_UP', graceMs: stopping.graceMs });
      return;
    }
    const started = left.started ?? this.execution.findStarted(task);
    const attempt = this.admit(attemptId, task, started === undefined ? undefined : 'running');
    attempt.stopping = stopping && { ...stopping, saved: true };
    attempt.started = started;
    attempt.allowed = left.allowed;
    this.hold(attempt);
    if (started !== undefined) {
      this.execution.watch(attempt);
      if (left.lastUpdate === undefined || left.lastUpdate.state === 'TASK_STARTING')
        this.note(attempt, this.execution.statusOfRunning(attempt));
    } else if (stopping === undefined) {
      this.waitingForResume.add(attemptId);
    }
    if (stopping === undefined) return;
    const { cause, graceMs } = stopping;
    attempt.lifecycle.send({ type: cause === 'givenUp' ? 'GIVEN_UP' : 'KILL_ASKED', graceMs });
  }

  private checkpointOf({
    attemptId,
    task,
    started,
    stopping,
    allowed,
  }: Attempt): CheckpointedAttempt {
    const lastUpdate = this.options.updates.last(attemptId);
    return {
      attemptId,
      task,
      started,
      allowed,
      stopping: stopping && stoppingOf(stopping),
      updates: this.options.updates.pending(attemptId),
      ...(lastUpdate !== undefined && { lastUpdate }),
    };
  }

  private hold({ resources }: Attempt): void {
    this.held = addResources(this.held, resources);
    this.options.changed();
  }
}
