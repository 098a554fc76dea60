/** One custom executor: its statechart, its subscription and its tasks. */

import { Lifecycle } from '#actors/core/lifecycle.ts';
import type { Clock, TcpEnds } from '#actors/ports/actor.ts';
import type { Inspection } from '#actors/ports/inspection.ts';
import { deriveContainerId } from '#actors/shared/scheduler/container-status.ts';
import { deliveryMachine } from '#machines/agent/delivery.ts';
import { executorMachine } from '#machines/agent/executor.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import type {
  ExecutorCall,
  ExecutorEvent,
  ExecutorStatus,
  MesosAgentInfo,
} from '#protocol/frameworks/executor-api.ts';
import { addResources, NOTHING } from '#protocol/resources/resources.ts';
import { isFinal, type TaskReason } from '#protocol/tasks/task-states.ts';
import type { Journal } from '../../checkpoint/journal.ts';
import { type Attempt, isLive } from '../../model/attempt.ts';
import type { AttemptLookup } from '../../model/attempt-control.ts';
import { getNeverStartedStatus } from '../../model/launch-rejections.ts';
import type { Status } from '../../model/status.ts';
import type { StatusUpdateManager } from '../../status-updates/status-update-manager.ts';
import type { EventStream, OpenStream } from './executor-service.ts';
import { neverReceived, translateStatus } from './translation.ts';

export interface ExecutorInstanceDeps {
  readonly clock: Clock;
  readonly inspection?: Inspection | undefined;
  readonly journal: Journal;
  readonly updates: StatusUpdateManager;
  readonly attempts: AttemptLookup;
  readonly agentInfo: MesosAgentInfo;
  readonly registrationTimeoutMs: number;
}

interface Task {
  readonly attempt: Attempt;
  readonly ended: (status: Status) => void;
  readonly delivery: Lifecycle<typeof deliveryMachine>;
  isKillSent: boolean;
}

type Subscribe = Extract<ExecutorCall, { type: 'SUBSCRIBE' }>['subscribe'];

/** The limit on unacknowledged updates per task. A terminal update is always accepted. */
const UPDATES_WAITING_MAX = 100;
/** An older duplicate is forwarded again, which frameworks must tolerate. */
const UUIDS_REMEMBERED = 1024;

export class ExecutorInstance {
  readonly attempt: Attempt;
  readonly lifecycle: Lifecycle<typeof executorMachine>;
  private readonly deps: ExecutorInstanceDeps;
  private readonly tasks = new Map<AttemptId, Task>();
  private readonly uuids: string[] = [];
  private readonly connections = new WeakMap<TcpEnds, boolean>();
  private stream: EventStream | undefined;

  constructor(deps: ExecutorInstanceDeps, attempt: Attempt) {
    const { clock, inspection, registrationTimeoutMs } = deps;
    this.deps = deps;
    this.attempt = attempt;
    const late = `within ${registrationTimeoutMs / 1000} s: check its stderr`;
    const machine = executorMachine.provide({
      delays: { registrationTimeout: registrationTimeoutMs },
      actions: {
        failRegistration: () =>
          this.fail('REASON_EXECUTOR_REGISTRATION_TIMEOUT', `It did not subscribe ${late}`),
        failReregistration: () =>
          this.fail('REASON_EXECUTOR_REREGISTRATION_TIMEOUT', `It did not subscribe again ${late}`),
        sendShutdown: () => this.send({ type: 'SHUTDOWN' }),
        closeStream: () => this.stream?.end(),
      },
    });
    const id = `executor.${attempt.attemptId}`;
    this.lifecycle = new Lifecycle(machine, { id, clock, inspection });
  }

  /** The executor has never subscribed. One that has lost its stream may still send calls. */
  get isNew(): boolean {
    return this.lifecycle.matches('launching') || this.lifecycle.matches('registering');
  }

  /** Whether one of the executor's processes opened the connection. Cached per connection. */
  isPeerOf(connection: TcpEnds): boolean {
    // A fast executor can call before we know its process. We must not cache that answer.
    if (this.attempt.started !== undefined && !this.connections.has(connection))
      this.connections.set(
        connection,
        this.deps.attempts.runner.isPeerOf(this.attempt, connection),
      );
    return this.connections.get(connection) === true;
  }

  /** The event is dropped if the executor is not connected. */
  send(event: ExecutorEvent): void {
    this.stream?.send(event);
  }

  // ── Executor calls ─────────────────────────────────────────────────────────────────────────────────────────

  subscribe({ unacknowledged_tasks, unacknowledged_updates }: Subscribe, open: OpenStream): void {
    this.connect(open);
    for (const { status } of unacknowledged_updates) this.acceptUpdate(status);
    // The executor may be subscribing again after a lost stream or our own restart. A task that we
    // sent, but that it neither lists nor has reported on, never reached it, and is lost. A KILL
    // may have been lost in the same way, so we send it again.
    const known = new Set(unacknowledged_tasks.map(({ task_id }) => task_id.value));
    for (const task of this.tasks.values()) {
      if (!task.delivery.matches('delivered')) continue;
      const { attemptId, stopping } = task.attempt;
      task.isKillSent = false;
      // The updates of an abandoned attempt were discarded, so assume that it had some.
      const hasReported = this.deps.updates.last(attemptId) ?? stopping?.cause === 'abandoned';
      if (!hasReported && !known.has(getTaskId(task))) this.end(task, neverReceived);
      else if (stopping?.saved) this.kill(attemptId);
    }
    this.lifecycle.trySend({ type: 'SUBSCRIBED' });
    for (const task of this.tasks.values()) this.deliver(task);
  }

  /** Throws TOO_MANY_REQUESTS. */
  update(status: ExecutorStatus): void {
    if (!this.acceptUpdate(status))
      throw new MesozooError(
        'TOO_MANY_REQUESTS',
        `${UPDATES_WAITING_MAX} updates of this task wait for a master: send again later`,
      );
  }

  // ── Agent requests ──────────────────────────────────────────────────────────────────────────────────

  /** Adds a task. One that is already running was recovered, and may have been delivered. */
  add(attempt: Attempt, ended: Task['ended']): void {
    const id = `delivery.${attempt.attemptId}`;
    const { clock, inspection } = this.deps;
    const delivery = new Lifecycle(deliveryMachine, { id, clock, inspection });
    const task: Task = { attempt, ended, delivery, isKillSent: false };
    this.tasks.set(attempt.attemptId, task);
    this.fitToTasks();
    // A new task is delivered only once its start is in the journal. Otherwise a restarted agent
    // would not know that the executor has it.
    if (attempt.lifecycle.matches('running')) delivery.send({ type: 'ADOPTED' });
    else
      this.deps.journal.whenSaved(() => {
        // The task was killed, or the executor has exited, while the journal was being written.
        if (this.tasks.get(attempt.attemptId) !== task) return;
        delivery.send({ type: 'CHECKPOINTED' });
        this.deliver(task);
      });
  }

  wasDelivered(attemptId: AttemptId): boolean {
    return this.tasks.get(attemptId)?.delivery.matches('delivered') === true;
  }

  /**
   * Only the executor can kill a delivered task. If it does not, its framework must shut it down.
   */
  kill(attemptId: AttemptId): void {
    const task = this.tasks.get(attemptId);
    if (task === undefined || task.isKillSent) return;
    task.isKillSent = true;
    if (!task.delivery.matches('delivered')) {
      this.deps.clock.after(0, () => this.end(task, getNeverStartedStatus(task.attempt)));
      return;
    }
    const grace_period = { nanoseconds: Math.round((task.attempt.stopping?.graceMs ?? 0) * 1e6) };
    const task_id = { value: getTaskId(task) };
    this.send({ type: 'KILL', kill: { task_id, kill_policy: { grace_period } } });
  }

  /**
   * Sets the executor's CPU weight, memory and disk limits to the sum of its own and its tasks'
   * resources.
   */
  fitToTasks(): void {
    const { attempt } = this;
    const { attemptId, resources, allowed: before = NOTHING } = attempt;
    const ofTasks = Array.from(this.tasks.values(), (task) => task.attempt.resources);
    const { cpus, mem, disk } = ofTasks.reduce(addResources, resources);
    this.deps.attempts.runner.setCpuWeight(attempt, cpus);
    if (ofTasks.length === 0 || (mem <= before.mem && disk <= before.disk)) return;
    attempt.allowed = { mem: Math.max(mem, before.mem), disk: Math.max(disk, before.disk) };
    this.deps.journal.add({ kind: 'allowed', attemptId, allowed: attempt.allowed });
  }

  /** Called periodically. Kills the executor if it exceeds its memory. */
  checkMemory(): void {
    const { allowed, memMiBMax: used = 0 } = this.attempt;
    // `allowed` is unset until the executor has had a task, and no limit applies until then.
    if (allowed?.mem && used > allowed.mem)
      this.fail(
        'REASON_CONTAINER_LIMITATION_MEMORY',
        `It used ${used} MiB of memory, but its limit together with its tasks is ${allowed.mem} MiB: request more`,
      );
  }

  /** `left` is the terminal status for the executor's remaining tasks. */
  exited(left: Status): void {
    this.lifecycle.send({ type: 'EXITED' });
    for (const task of this.tasks.values()) this.end(task, left);
  }

  // ── Internals ────────────────────────────────────────────────────────────────────────────────────────────────

  private connect(open: OpenStream): void {
    this.send({ type: 'ERROR', error: { message: 'the executor has subscribed again' } });
    this.stream?.end();
    const stream = open(() => {
      // This is the end of a stream that a later subscription has replaced.
      if (this.stream !== stream) return;
      this.stream = undefined;
      this.lifecycle.trySend({ type: 'DISCONNECTED' });
    });
    this.stream = stream;
    const { task, attemptId } = this.attempt;
    const agent_info = this.deps.agentInfo;
    const subscribed = {
      ...task!.program!,
      agent_info,
      container_id: deriveContainerId({ attemptId }),
    };
    this.send({ type: 'SUBSCRIBED', subscribed });
  }

  /** Delivers the task once its whole group is ready. */
  private deliver({ attempt }: Task): void {
    const { group } = attempt.task!.membership!;
    const all = (group ?? [attempt.attemptId]).map((attemptId) => this.tasks.get(attemptId));
    const isDue = (task?: Task): task is Task =>
      task?.delivery.matches('pending') === true && !task.attempt.stopping;
    if (!this.lifecycle.matches('subscribed') || !all.every(isDue)) return;
    for (const task of all) task.delivery.send({ type: 'SENT' });
    // Uses the validated ExecutorInfo; the copy in the task was not validated.
    const executor = this.attempt.task!.program!.executor_info;
    const tasks = all.map((task) => ({ ...task.attempt.task!.forExecutor!, executor }));
    if (group === undefined) this.send({ type: 'LAUNCH', launch: { task: tasks[0]! } });
    else this.send({ type: 'LAUNCH_GROUP', launch_group: { task_group: { tasks } } });
  }

  /**
   * Returns false if too many updates are pending. An update for an ended task is acknowledged too,
   * or the executor would retry it forever.
   */
  private acceptUpdate(reported: ExecutorStatus): boolean {
    const { updates, journal } = this.deps;
    const { task_id, uuid } = reported;
    const task = [...this.tasks.values()].find(
      (one) => one.delivery.matches('delivered') && getTaskId(one) === task_id.value,
    );
    if (task !== undefined && !this.uuids.includes(uuid)) {
      const { attemptId, stopping } = task.attempt;
      const status = {
        ...translateStatus(reported),
        ...this.deps.attempts.runner.getLocation(this.attempt),
      };
      if (isFinal(status.state)) this.end(task, status);
      else if (updates.pending(attemptId).length >= UPDATES_WAITING_MAX) return false;
      else if (stopping?.cause !== 'abandoned') updates.create(attemptId, status);
      if (this.uuids.push(uuid) > UUIDS_REMEMBERED) this.uuids.shift();
    }
    journal.whenSaved(() => this.send({ type: 'ACKNOWLEDGED', acknowledged: { task_id, uuid } }));
    return true;
  }

  private end(task: Task, status: Status): void {
    if (!this.tasks.delete(task.attempt.attemptId)) return;
    // The inspector would otherwise keep the chart of a task that was never delivered.
    task.delivery.stop();
    if (!this.lifecycle.isDone()) this.fitToTasks();
    task.ended(status);
  }

  private fail(reason: TaskReason, message: string): void {
    const verdict = { state: 'TASK_FAILED', reason, message } as const;
    if (isLive(this.attempt)) this.deps.attempts.runner.stop(this.attempt, 'failed', 0, verdict);
  }
}

function getTaskId({ attempt }: Task): string {
  return attempt.task!.info.task_id.value;
}
