/**
 * Access to a task's processes: read or follow the output, attach, and exec. The master forwards
 * each request to the task's agent.
 */

import type { AttemptRelay } from '#actors/client/system/attempt-relay.ts';
import type { Clock } from '#actors/ports/actor.ts';
import type { Respond } from '#actors/shared/scheduler/handlers.ts';
import { toDataField } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { pluralize } from '#protocol/core/format.ts';
import { limits } from '#protocol/core/limits.ts';
import { outputTopic } from '#protocol/nats/subjects.ts';
import type { ExecFields } from '#protocol/tasks/exec-api.ts';
import type { OutputName } from '#protocol/tasks/spec/process-settings.ts';
import type { FileAccess } from '#protocol/tasks/spec/task-files.ts';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import type { AttemptView, ExecutionView } from '#protocol/tasks/task-views.ts';
import { getAttempt } from '../model/earlier-attempts.ts';
import type { Task } from '../model/task.ts';
import { readCallOutput } from './call-output.ts';

type Refuse = (error: MesozooError) => void;

/** Less output arrives sooner through the master than a transfer from the agent begins. */
const GRANT_FROM_BYTES = 512 * 1024;

const ignore = () => undefined;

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
  private readonly relay: AttemptRelay;
  /**
   * Active follow leases by task. An attempt that is launched during a lease is followed from its
   * start.
   */
  private readonly leases = new Map<Task, Map<string, Lease>>();

  constructor(clock: Clock, relay: AttemptRelay) {
    this.clock = clock;
    this.relay = relay;
  }

  /**
   * Fails with NO_OUTPUT if the task has no output or its agent is gone. If much output remains, the
   * reply has the result of `grant`, so that the rest need not pass through the master.
   */
  read(
    task: Task,
    range: {
      stream: OutputName;
      offset: number;
      length: number;
      rank: number;
      attempt?: number;
    },
    grant: (attempt: ExecutionView) => FileAccess | undefined,
    respond: Respond,
    refuse: Refuse,
  ): void {
    const { rank } = range;
    validateRank(task, rank);
    const attempt = range.attempt === undefined ? task.attempt : getAttempt(task, range.attempt);
    if (attempt === undefined) throw createNoOutputError(task);
    if (task.call !== undefined) {
      const { data, ...position } = readCallOutput(task, range);
      respond({ ...toDataField(data, respond.format), ...position });
      return;
    }
    const target = locateRank(attempt, rank);
    this.relay.readOutput(
      target,
      range,
      ({ data, ...position }) => {
        const { offset, size } = position;
        const isLong = range.stream !== 'report' && size - offset - data.length >= GRANT_FROM_BYTES;
        const access = isLong && grant(target);
        respond({ ...toDataField(data, respond.format), ...position, ...(access && { access }) });
      },
      refuse,
    );
  }

  /**
   * A waiting task is followed as soon as it starts. Fails with NO_OUTPUT if the task has ended and
   * its agent is gone.
   */
  follow(
    task: Task,
    { rank, follower }: Omit<Lease, 'untilMs'>,
    respond: (reply: TaskReplies['follow']) => void,
    refuse: Refuse,
  ): void {
    validateRank(task, rank);
    const leaseMs = limits.followLeaseMs;
    const { isFinal, isActive } = task.chart;
    const sendReply = (offsets = { stdoutOffset: 0, stderrOffset: 0 }) =>
      respond({ taskId: task.id, leaseMs, ...offsets });
    // Nothing is published for a call, so its followers poll.
    if (task.call !== undefined) {
      sendReply();
      return;
    }
    if (!isFinal) {
      const leases = this.leases.get(task) ?? new Map<string, Lease>();
      const untilMs = this.clock.monotonicMs() + leaseMs;
      this.leases.set(task, leases.set(`${rank} ${follower}`, { rank, follower, untilMs }));
    }
    // The task waits for its first attempt or its next one, or has ended without any.
    if (task.attempt === undefined || (!isActive && !isFinal)) {
      if (isFinal) throw createNoOutputError(task);
      sendReply();
      return;
    }
    const target = locateRank(task.attempt, rank);
    this.relay.follow(target, buildFollowRequest(task, rank, follower), sendReply, (error) => {
      // The attempt was just launched; the lease will cover it.
      if (error.code === 'NO_OUTPUT' && task.chart.value === 'staging') sendReply();
      else refuse(error);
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
    const ids = { taskId: task.id, attemptId: target.attemptId };
    this.relay.attach(target, { onBehalfOf }, (reply) => respond({ ...ids, ...reply }), refuse);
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
    const target = locateRank(attempt, rank);
    const ids = { taskId: id, attemptId: target.attemptId };
    this.relay.exec(target, command, (reply) => respond({ ...ids, ...reply }), refuse);
  }

  /** Applies the active leases to the task's new attempt. */
  onLaunched(task: Task): void {
    for (const { rank, follower, untilMs } of this.leases.get(task)?.values() ?? []) {
      if (untilMs <= this.clock.monotonicMs()) continue;
      const request = buildFollowRequest(task, rank, follower);
      // Nobody waits for this reply. If the request fails, the client's next renewal of its lease
      // follows the attempt.
      this.relay.follow(locateRank(task.attempt!, rank), request, ignore, ignore);
    }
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
      `rank: task ${id} has ${pluralize(ranks, 'rank')}, counted from 0`,
    );
}

function locateRank(attempt: AttemptView, rank: number): ExecutionView {
  return attempt.ranks?.[rank] ?? attempt;
}

/**
 * A role manager cannot subscribe to the owner's subjects, so the output is also published for the
 * follower.
 */
function buildFollowRequest({ id, owner }: Task, rank: number, follower: string) {
  const listeners = follower === owner ? [owner] : [owner, follower];
  return { topic: outputTopic(id, rank), listeners };
}

function createNoOutputError(task: Task): MesozooError {
  return new MesozooError('NO_OUTPUT', `no output of task ${task.id} is available`);
}
