/**
 * Access to a task's processes: read or follow the output, attach, and exec. The master forwards
 * each request to the task's agent.
 */

import type { Clock } from '#actors/ports/actor.ts';
import type { Respond } from '#actors/shared/scheduler/handlers.ts';
import { toDataField } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { outputTopic } from '#protocol/nats/subjects.ts';
import type { ExecFields } from '#protocol/tasks/exec-api.ts';
import type { OutputName } from '#protocol/tasks/spec/process-settings.ts';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import type { AttemptView } from '#protocol/tasks/task-views.ts';
import type { Scheduler } from '../../sdk/scheduler.ts';
import { getAttempt } from '../model/earlier-attempts.ts';
import type { Task } from '../model/task.ts';

type Refuse = (error: MesozooError) => void;

interface Lease {
  readonly rank: number;
  readonly follower: string;
  readonly untilMs: number;
}

/** The user who attaches or executes a command, and the target rank. */
interface SessionTarget {
  readonly rank: number;
  readonly onBehalfOf: string;
}

export class TaskIo {
  private readonly clock: Clock;
  private readonly scheduler: Scheduler;
  /**
   * Active follow leases by task. An attempt that is launched during a lease is followed from its
   * start.
   */
  private readonly leases = new Map<Task, Map<string, Lease>>();

  constructor(clock: Clock, scheduler: Scheduler) {
    this.clock = clock;
    this.scheduler = scheduler;
  }

  /** Fails with NO_OUTPUT if the task has no output or its agent is gone. */
  read(
    task: Task,
    range: {
      stream: OutputName;
      offset: number;
      length: number;
      rank: number;
      attempt?: number;
    },
    respond: Respond,
    refuse: Refuse,
  ): void {
    const { stream, offset, length, rank } = range;
    validateRank(task, rank);
    const attempt = range.attempt === undefined ? task.attempt : getAttempt(task, range.attempt);
    if (attempt === undefined) throw createNoOutputError(task);
    const target = { ...locateRank(attempt, rank), stream, offset, length };
    this.scheduler.readOutput(target, (result) => {
      if (!result.ok) return refuse(result.error);
      const { data, ...position } = result.reply;
      respond({ ...toDataField(data as Uint8Array, respond.format), ...position });
    });
  }

  /**
   * A waiting task is followed as soon as it starts. Fails with NO_OUTPUT if the task has ended and
   * its agent is gone.
   */
  follow(
    task: Task,
    { rank, follower }: Omit<Lease, 'untilMs'>,
    respond: Respond,
    refuse: Refuse,
  ): void {
    validateRank(task, rank);
    const leaseMs = limits.followLeaseMs;
    const { isFinal, isActive } = task.chart;
    const sendReply = (stdoutOffset: number, stderrOffset: number) => {
      const reply: TaskReplies['follow'] = {
        taskId: task.id,
        leaseMs,
        stdoutOffset,
        stderrOffset,
      };
      respond(reply);
    };
    if (!isFinal) {
      const leases = this.leases.get(task) ?? new Map<string, Lease>();
      const untilMs = this.clock.monotonicMs() + leaseMs;
      this.leases.set(task, leases.set(`${rank} ${follower}`, { rank, follower, untilMs }));
    }
    if (task.attempt === undefined || (!isActive && !isFinal)) {
      if (isFinal) throw createNoOutputError(task);
      sendReply(0, 0);
      return;
    }
    this.scheduler.followOutput(buildFollowCall(task, rank, follower), (result) => {
      if (result.ok) sendReply(result.reply.stdout_offset, result.reply.stderr_offset);
      // The attempt was just launched; the lease will cover it.
      else if (result.error.code === 'NO_OUTPUT' && task.chart.value === 'staging') sendReply(0, 0);
      else refuse(result.error);
    });
  }

  /** Returns the subject for the task's input. Fails with NO_OUTPUT unless the task is running. */
  attach(
    task: Task,
    { rank, onBehalfOf }: SessionTarget,
    respond: (reply: TaskReplies['attach']) => void,
    refuse: Refuse,
  ): void {
    validateRank(task, rank);
    if (task.chart.isFinal)
      throw new MesozooError('TASK_ENDED', `task ${task.id} has ended as ${task.chart.state}`);
    if (task.attempt === undefined || !task.chart.isActive)
      throw new MesozooError('NO_OUTPUT', `task ${task.id} is not running yet`);
    const target = locateRank(task.attempt, rank);
    this.scheduler.attach({ ...target, onBehalfOf }, (result) => {
      if (!result.ok) refuse(result.error);
      else respond({ taskId: task.id, attemptId: target.taskId.value, ...result.reply });
    });
  }

  /** Throws TASK_ENDED, NOT_RUNNING, or BAD_REQUEST for a whole array. */
  exec(
    task: Task,
    { rank, ...command }: ExecFields & SessionTarget,
    respond: (reply: TaskReplies['exec']) => void,
    refuse: Refuse,
  ): void {
    const { id, chart, attempt, array } = task;
    validateRank(task, rank);
    if (chart.isFinal)
      throw new MesozooError('TASK_ENDED', `task ${id} has ended as ${chart.state}`);
    if (array !== undefined)
      throw new MesozooError('BAD_REQUEST', `${id} is an array: specify an element, ${id}_INDEX`);
    if (attempt === undefined || !chart.isActive)
      throw new MesozooError(
        'NOT_RUNNING',
        `task ${id} is not running yet: mesozoo explain shows why`,
      );
    const { taskId } = locateRank(attempt, rank);
    this.scheduler.exec(taskId, command, (result) => {
      if (result.ok) respond({ taskId: id, attemptId: taskId.value, ...result.reply });
      else refuse(result.error);
    });
  }

  /** Applies the active leases to the task's new attempt. */
  onLaunched(task: Task): void {
    for (const { rank, follower, untilMs } of this.leases.get(task)?.values() ?? [])
      if (untilMs > this.clock.monotonicMs())
        this.scheduler.followOutput(buildFollowCall(task, rank, follower), () => undefined);
  }

  tick(): void {
    const nowMs = this.clock.monotonicMs();
    for (const [task, leases] of this.leases) {
      for (const [key, { untilMs }] of leases) if (untilMs <= nowMs) leases.delete(key);
      if (leases.size === 0 || task.chart.isFinal) this.leases.delete(task);
    }
  }
}

function validateRank({ id, request }: Task, rank: number): void {
  const ranks = request.gang?.ranks ?? 1;
  if (rank >= ranks)
    throw new MesozooError(
      'BAD_REQUEST',
      `rank: task ${id} has ${ranks} rank${ranks === 1 ? '' : 's'}, counted from 0`,
    );
}

function locateRank(attempt: AttemptView, rank: number) {
  const { attemptId, agentId } = attempt.ranks?.[rank] ?? attempt;
  return { taskId: { value: attemptId }, agentId: { value: agentId } };
}

/**
 * A role manager cannot subscribe to the owner's subjects, so the output is also published for the
 * follower.
 */
function buildFollowCall({ id, owner, attempt }: Task, rank: number, follower: string) {
  const listeners = follower === owner ? [owner] : [owner, follower];
  return { ...locateRank(attempt!, rank), topic: outputTopic(id, rank), listeners };
}

function createNoOutputError(task: Task): MesozooError {
  return new MesozooError('NO_OUTPUT', `no output of task ${task.id} is available`);
}
