/** One custom executor: its chart, its subscription, and the tasks that it runs. */
import { executorMachine } from '../../../../machines/agent/executor.ts';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { AttemptId } from '../../../../protocol/core/ids.ts';
import type {
  ExecutorCall,
  ExecutorEvent,
  ExecutorStatus,
  MesosAgentInfo,
} from '../../../../protocol/frameworks/executor-api.ts';
import { addResources, NOTHING } from '../../../../protocol/resources/resources.ts';
import { isFinal, type TaskReason } from '../../../../protocol/tasks/task-states.ts';
import { Lifecycle } from '../../../core/lifecycle.ts';
import type { Clock, TcpEnds } from '../../../ports/actor.ts';
import type { Inspection } from '../../../ports/inspection.ts';
import { containerIdOf } from '../../../shared/scheduler/container-status.ts';
import { type Attempt, isLive } from '../../attempts/attempt.ts';
import type { Attempts } from '../../attempts/attempts.ts';
import type { Journal } from '../../attempts/checkpoint/journal.ts';
import { statusOfNeverStarted } from '../../attempts/refusals.ts';
import type { Status, StatusUpdates } from '../../attempts/status-updates.ts';
import type { EventStream, OpenStream } from './door.ts';
import { neverReceived, statusOf } from './translation.ts';

export interface ProgramDeps {
  readonly clock: Clock;
  readonly inspection?: Inspection | undefined;
  readonly journal: Journal;
  readonly updates: StatusUpdates;
  readonly attempts: Attempts;
  readonly agentInfo: MesosAgentInfo;
  readonly registrationTimeoutMs: number;
}

interface Task {
  readonly attempt: Attempt;
  readonly ended: (status: Status) => void;
  /** It is given only when the journal says so: after a crash it is never given twice. */
  delivery: 'saving' | 'due' | 'given';
  isKillSent: boolean;
}

type Subscribe = Extract<ExecutorCall, { type: 'SUBSCRIBE' }>['subscribe'];

/** Of one task, that no master has acknowledged. Its end is always taken. */
const UPDATES_WAITING_MAX = 100;
/** An older update that comes again is told again, as frameworks must expect. */
const UUIDS_REMEMBERED = 1024;

export class Program {
  readonly attempt: Attempt;
  readonly lifecycle: Lifecycle<typeof executorMachine>;
  private readonly deps: ProgramDeps;
  private readonly tasks = new Map<AttemptId, Task>();
  private readonly uuids: string[] = [];
  private readonly connections = new WeakMap<TcpEnds, boolean>();
  private stream: EventStream | undefined;

  constructor(deps: ProgramDeps, attempt: Attempt) {
    const { clock, inspection, registrationTimeoutMs } = deps;
    this.deps = deps;
    this.attempt = attempt;
    const late = `within ${registrationTimeoutMs / 1000} s: look at its stderr`;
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

  /** It has never subscribed. One that has lost its stream is still heard. */
  get isNew(): boolean {
    return this.lifecycle.matches('launching') || this.lifecycle.matches('registering');
  }

  /** Whether one of its processes has made the connection; looked up once for each. */
  isPeerOf(connection: TcpEnds): boolean {
    if (this.attempt.started !== undefined && !this.connections.has(connection))
      this.connections.set(
        connection,
        this.deps.attempts.execution.isPeerOf(this.attempt, connection),
      );
    return this.connections.get(connection) === true;
  }

  /** Lost where it is not connected. */
  send(event: ExecutorEvent): void {
    this.stream?.send(event);
  }

  // ── What it calls ─────────────────────────────────────────────────────────────────────────────────────────

  subscribe({ unacknowledged_tasks, unacknowledged_updates }: Subscribe, open: OpenStream): void {
    this.connect(open);
    for (const { status } of unacknowledged_updates) this.take(status);
    const known = new Set(unacknowledged_tasks.map(({ task_id }) => task_id.value));
    for (const task of this.tasks.values()) {
      if (task.delivery !== 'given') continue;
      const { attemptId, stopping } = task.attempt;
      task.isKillSent = false;
      // Of one that was given up the updates are forgotten.
      const hasSpoken = this.deps.updates.last(attemptId) ?? stopping?.cause === 'givenUp';
      if (!hasSpoken && !known.has(idOf(task))) this.end(task, neverReceived);
      else if (stopping?.saved) this.kill(attemptId);
    }
    this.lifecycle.offer({ type: 'SUBSCRIBED' });
    for (const task of this.tasks.values()) this.give(task);
  }

  /** Throws TOO_MANY_REQUESTS. */
  update(status: ExecutorStatus): void {
    if (!this.take(status))
      throw new MesozooError(
        'TOO_MANY_REQUESTS',
        `${UPDATES_WAITING_MAX} updates of this task wait for a master: send again later`,
      );
  }

  // ── What the agent wants ──────────────────────────────────────────────────────────────────────────────────

  /** One that runs already was found after a restart, and may have been given. */
  add(attempt: Attempt, ended: Task['ended']): void {
    const delivery = attempt.lifecycle.matches('running') ? 'given' : 'saving';
    const task: Task = { attempt, ended, delivery, isKillSent: false };
    this.tasks.set(attempt.attemptId, task);
    this.fitToTasks();
    if (delivery === 'saving')
      this.deps.journal.whenSaved(() => {
        task.delivery = 'due';
        this.give(task);
      });
  }

  wasGiven(attemptId: AttemptId): boolean {
    return this.tasks.get(attemptId)?.delivery === 'given';
  }

  /** Only the executor can end what it was given; one that will not is shut down by its framework. */
  kill(attemptId: AttemptId): void {
    const task = this.tasks.get(attemptId);
    if (task === undefined || task.isKillSent) return;
    task.isKillSent = true;
    if (task.delivery !== 'given') {
      this.deps.clock.after(0, () => this.end(task, statusOfNeverStarted(task.attempt)));
      return;
    }
    const grace_period = { nanoseconds: Math.round((task.attempt.stopping?.graceMs ?? 0) * 1e6) };
    const task_id = { value: idOf(task) };
    this.send({ type: 'KILL', kill: { task_id, kill_policy: { grace_period } } });
  }

  /** Its weight, memory and disk are its own and those of its tasks. */
  fitToTasks(): void {
    const { attempt } = this;
    const { attemptId, resources, allowed: before = NOTHING } = attempt;
    const ofTasks = Array.from(this.tasks.values(), (task) => task.attempt.resources);
    const { cpus, mem, disk } = ofTasks.reduce(addResources, resources);
    this.deps.attempts.execution.weigh(attempt, cpus);
    if (ofTasks.length === 0 || (mem <= before.mem && disk <= before.disk)) return;
    attempt.allowed = { mem: Math.max(mem, before.mem), disk: Math.max(disk, before.disk) };
    this.deps.journal.add({ kind: 'allowed', attemptId, allowed: attempt.allowed });
  }

  /** From time to time. */
  checkMemory(): void {
    const { allowed, memMiBMax: used = 0 } = this.attempt;
    if (allowed?.mem && used > allowed.mem)
      this.fail(
        'REASON_CONTAINER_LIMITATION_MEMORY',
        `It has used ${used} MiB of memory, and has ${allowed.mem} MiB with its tasks: ask for more`,
      );
  }

  /** `left`: the end of the tasks that it still had. */
  exited(left: Status): void {
    this.lifecycle.send({ type: 'EXITED' });
    for (const task of this.tasks.values()) this.end(task, left);
  }

  // ── Inside ────────────────────────────────────────────────────────────────────────────────────────────────

  private connect(open: OpenStream): void {
    this.send({ type: 'ERROR', error: { message: 'the executor has subscribed again' } });
    this.stream?.end();
    const stream = open(() => {
      if (this.stream !== stream) return;
      this.stream = undefined;
      this.lifecycle.offer({ type: 'DISCONNECTED' });
    });
    this.stream = stream;
    const { task, attemptId } = this.attempt;
    const agent_info = this.deps.agentInfo;
    const subscribed = {
      ...task!.program!,
      agent_info,
      container_id: containerIdOf({ attemptId }),
    };
    this.send({ type: 'SUBSCRIBED', subscribed });
  }

  /** With its whole group, or not yet. */
  private give({ attempt }: Task): void {
    const { group } = attempt.task!.membership!;
    const all = (group ?? [attempt.attemptId]).map((attemptId) => this.tasks.get(attemptId));
    const isDue = (task?: Task): task is Task => task?.delivery === 'due' && !task.attempt.stopping;
    if (!this.lifecycle.matches('subscribed') || !all.every(isDue)) return;
    for (const task of all) task.delivery = 'given';
    // As it was read: in the task it stands unchecked.
    const executor = this.attempt.task!.program!.executor_info;
    const tasks = all.map((task) => ({ ...task.attempt.task!.forExecutor!, executor }));
    if (group === undefined) this.send({ type: 'LAUNCH', launch: { task: tasks[0]! } });
    else this.send({ type: 'LAUNCH_GROUP', launch_group: { task_group: { tasks } } });
  }

  /** False: too many wait. One of a task that is over is acknowledged too, or it would come for ever. */
  private take(said: ExecutorStatus): boolean {
    const { updates, journal } = this.deps;
    const { task_id, uuid } = said;
    const task = [...this.tasks.values()].find(
      (one) => one.delivery === 'given' && idOf(one) === task_id.value,
    );
    if (task !== undefined && !this.uuids.includes(uuid)) {
      const { attemptId, stopping } = task.attempt;
      const status = { ...statusOf(said), ...this.deps.attempts.execution.placeOf(this.attempt) };
      if (isFinal(status.state)) this.end(task, status);
      else if (updates.pending(attemptId).length >= UPDATES_WAITING_MAX) return false;
      else if (stopping?.cause !== 'givenUp') updates.note(attemptId, status);
      if (this.uuids.push(uuid) > UUIDS_REMEMBERED) this.uuids.shift();
    }
    journal.whenSaved(() => this.send({ type: 'ACKNOWLEDGED', acknowledged: { task_id, uuid } }));
    return true;
  }

  private end(task: Task, status: Status): void {
    if (!this.tasks.delete(task.attempt.attemptId)) return;
    if (!this.lifecycle.isDone()) this.fitToTasks();
    task.ended(status);
  }

  private fail(reason: TaskReason, message: string): void {
    const verdict = { state: 'TASK_FAILED', reason, message } as const;
    if (isLive(this.attempt)) this.deps.attempts.execution.stop(this.attempt, 'failed', 0, verdict);
  }
}

function idOf({ attempt }: Task): string {
  return attempt.task!.info.task_id.value;
}
