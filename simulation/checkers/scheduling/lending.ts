/**
 * Checks the promises of lending (docs/design/scheduling.md#lending) against the tasks' records and
 * their processes:
 *
 * - a task with a guarantee, or a service's instance, starts as soon as it would without lending;
 * - a revoked attempt uses no retry;
 * - a revocable element is promoted before a later one of its array starts on its agent;
 * - ordinary and revocable attempts together stay within their role's maximum.
 *
 * The process oracle checks that only cpus are oversubscribed, and backfill.ts the reservations.
 */
import type { TaskNode, TaskStateNode } from '#actors/framework/tasks/model/task-codec.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { CheckerName, Violations } from '../../core/violations.ts';

export interface LendingRules {
  /** The roles whose tasks can always get their resources by preemption, and who reports a delay. */
  readonly entitled: Readonly<Record<string, CheckerName>>;
  /** The revocable role. No other has arrays. `cpus` is the greatest maximum that may be in force. */
  readonly maximum: { readonly role: string; readonly cpus: number };
}

interface KnownTask {
  readonly taskId: string;
  readonly role: string;
  readonly element: TaskNode['element'];
  readonly isArray: boolean;
  readonly createdMs: number;
  stored: TaskStateNode | undefined;
}

/** A tick of the preemptor, its victim's grace period, and some commits. Revocable tasks run longer. */
const START_MS_MAX = 1500;
const OVER_MAXIMUM_MS_MAX = 1000;

export class LendingChecker {
  /** Whether any attempt has been revocable. */
  hasLent = false;
  private readonly violations: Violations;
  private readonly rules: LendingRules;
  private readonly tasks = new Map<string, KnownTask>();
  private withinMaximumMs = 0;

  constructor(violations: Violations, rules: LendingRules) {
    this.violations = violations;
    this.rules = rules;
  }

  /** Lists the tasks of the role that have not ended, without arrays. */
  listLive(role: string): readonly KnownTask[] {
    return [...this.tasks.values()].filter(
      (task) =>
        task.role === role && !task.isArray && !isFinal(task.stored?.state ?? 'TASK_QUEUED'),
    );
  }

  onCreated(taskId: string, { request, element }: TaskNode, nowMs: number): void {
    if (this.tasks.has(taskId)) return;
    // An element has no request, and may be written before its array.
    const role = request?.queue ?? this.rules.maximum.role;
    const isArray = request?.array !== undefined;
    this.tasks.set(taskId, { taskId, role, element, isArray, createdMs: nowMs, stored: undefined });
  }

  onState(taskId: string, stored: TaskStateNode): void {
    const task = this.tasks.get(taskId)!;
    const { attempt, reason, state, chart } = stored;
    const isNewAttempt = attempt?.attemptId !== task.stored?.attempt?.attemptId;
    task.stored = stored;
    this.hasLent ||= attempt?.revocable === true;
    if (isNewAttempt && attempt?.revocable === undefined) this.checkPromotedFirst(task);
    const isRevoked =
      reason === 'REASON_CONTAINER_PREEMPTED' || reason === 'REASON_MAX_COMPLETION_TIME_REACHED';
    const hasEnded = attempt?.revocable === true && attempt.endedAtMs !== undefined;
    if (hasEnded && isRevoked && (state !== 'TASK_QUEUED' || chart.attemptsLeft === 0))
      this.violations.report(
        'revocation-uses-no-retry',
        `${taskId} is ${state} with ${chart.attemptsLeft} attempts left, after: ${stored.message}`,
      );
  }

  /** `calmSinceMs` is the time since which no fault can have delayed anything. */
  checkDelays(nowMs: number, calmSinceMs: number): void {
    const { entitled, maximum } = this.rules;
    for (const [role, checker] of Object.entries(entitled))
      for (const { taskId, createdMs, stored } of this.listLive(role)) {
        const waitedMs = nowMs - Math.max(createdMs, calmSinceMs);
        if (stored?.attempt?.startedAtMs === undefined && waitedMs > START_MS_MAX)
          this.violations.report(
            checker,
            `${taskId} of the role ${role} is ${stored?.state ?? 'TASK_QUEUED'} after ${Math.round(waitedMs)} ms`,
          );
      }
    const cpus = this.listLive(maximum.role)
      .filter(isRunning)
      .reduce((sum, { stored }) => sum + stored!.attempt!.resources.cpus, 0);
    if (cpus <= maximum.cpus) this.withinMaximumMs = nowMs;
    else if (nowMs - Math.max(this.withinMaximumMs, calmSinceMs) > OVER_MAXIMUM_MS_MAX)
      this.violations.report(
        'role-within-quota',
        `the role ${maximum.role} runs ${cpus} cpus with its revocable tasks, and may run ${maximum.cpus}`,
      );
  }

  private checkPromotedFirst({ taskId, role, element, stored }: KnownTask): void {
    const overtaken = this.listLive(role).find(
      (other) =>
        element !== undefined &&
        other.element?.array === element.array &&
        other.element.position < element.position &&
        isRunning(other) &&
        other.stored!.attempt!.revocable &&
        other.stored!.attempt!.agentId === stored!.attempt!.agentId,
    );
    if (overtaken !== undefined)
      this.violations.report(
        'promoted-in-order',
        `${taskId} gets cpus of its own while ${overtaken.taskId} is revocable on the same agent`,
      );
  }
}

/** Whether the master runs an attempt of the task, and has not begun to kill it. */
function isRunning({ stored }: KnownTask): boolean {
  const [launch] = (stored?.launches ?? []) as readonly ({ killRequested?: true } | null)[];
  return Boolean(launch) && launch!.killRequested === undefined;
}
