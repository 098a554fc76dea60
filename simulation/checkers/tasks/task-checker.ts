/** Checks the promises about tasks (docs/guarantees.md) at each commit, reply and process start. */

import type { TaskNode, TaskStateNode } from '#actors/framework/tasks/model/task-codec.ts';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import { normalizeDependencies } from '#protocol/tasks/task-request.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { TaskEvent } from '#protocol/tasks/task-views.ts';
import type { CheckerName, Violations } from '../../core/violations.ts';
import type { TaskRecordListener } from '../../oracles/task-oracle.ts';
import type { VirtualProcess } from '../../processes/processes.ts';
import type { Call, ReplyListener } from '../../records/task-records.ts';
import type { TaskFacts } from './facts.ts';
import {
  validateKill,
  validateOutcome,
  validateProgress,
  validateResult,
  validateRetries,
} from './outcomes.ts';
import { type Report, validateEffect, validatePage, validateReport } from './replies.ts';
import { validateCause, validateLimit, validateSeparation } from './requeues.ts';
import { validateDependencies, validateProcess, validateStart } from './starts.ts';
import { StoredTask } from './stored-task.ts';
import { validateLateSuccess, validateNoSuccess } from './successes.ts';

/** The users' submissions are well-formed. BAD_REQUEST is for a deadline that has passed. */
const SUBMISSION_REFUSALS = ['LEASE_ENDED', 'GANG_TOO_LARGE', 'NO_DEPENDENCY', 'BAD_REQUEST'];

export class TaskChecker implements TaskRecordListener, ReplyListener {
  readonly tasks = new Map<string, StoredTask>();
  /** The number of replies about tasks that had left the tree. */
  archivedReads = 0;
  private readonly violations: Violations;
  private readonly facts: TaskFacts;
  /** Task ids by what only one task may have: a number, a key, or a schedule's due time. */
  private readonly identities = new Map<string, string>();
  private readonly splitsCommits: boolean;
  private readonly finalChecks: (() => void)[] = [];
  private readonly written: (readonly [taskId: string, TaskStateNode])[] = [];
  private readonly deleted: string[] = [];

  constructor(violations: Violations, sources: Omit<TaskFacts, 'tasks'>, splitsCommits: boolean) {
    this.splitsCommits = splitsCommits;
    this.violations = violations;
    this.facts = { ...sources, tasks: this.tasks };
  }

  onCreated(taskId: string, node: TaskNode): void {
    const array = node.element && this.tasks.get(node.element.array);
    const { request } = node;
    if (!this.facts.records.owns(request ?? array?.request ?? {})) return;
    if (this.tasks.has(taskId)) this.report('task-created-once', taskId, ['is created again']);
    this.tasks.set(taskId, new StoredTask(taskId, node, array, this.facts.nowMs()));
    if (request === undefined) return;
    this.claim(`the number ${node.order}`, taskId);
    const { MESOZOO_SCHEDULE: schedule, MESOZOO_DUE_AT: dueAt } = request.env;
    if (schedule !== undefined) this.claim(`the run of ${schedule} at ${dueAt}`, taskId);
    // A new leader takes a missing dependency for one that was met and archived.
    for (const dependency of normalizeDependencies(request))
      if (!this.tasks.has(dependency.taskId))
        this.report('task-start-allowed', taskId, [
          `is stored before its dependency ${dependency.taskId}`,
        ]);
  }

  onState(taskId: string, node: TaskStateNode): void {
    if (this.tasks.has(taskId)) this.written.push([taskId, node]);
  }

  onDeleted(taskId: string): void {
    this.deleted.push(taskId);
  }

  mayBeReopened(taskId: string): boolean {
    return this.facts.records.mayBeReopened(taskId);
  }

  /** Checks the writes of a slot together, because one may be the reason for an earlier one. */
  endSlot(): void {
    const { facts, tasks } = this;
    const changes = this.written.splice(0).map(([taskId, node]) => {
      const task = tasks.get(taskId)!;
      return { task, hadEnded: task.hasEnded, ...task.update(node, facts.nowMs()) };
    });
    for (const { task, hadEnded, ended, started } of changes) {
      if (ended) this.report('attempt-outcome-true', task.id, validateOutcome(facts, task, ended));
      if (started && task.isActive)
        this.report('task-start-allowed', task.id, validateStart(facts, task));
      if (started) this.report('success-is-final', task.id, validateNoSuccess(facts, task));
      if (started)
        this.checkWithOthers(task, () =>
          this.report('task-start-allowed', task.id, validateDependencies(facts, task)),
        );
      if (task.node.chart.killRequested)
        this.checkWithOthers(task, () =>
          this.report('attempt-outcome-true', task.id, validateKill(facts, task)),
        );
      if (started ?? ended) this.report('task-retries', task.id, validateRetries(facts, task));
      const endsWhileWaiting =
        task.hasEnded && !hadEnded && task.attempts.at(-1)?.outcome?.state !== task.node.state;
      if (endsWhileWaiting && !task.isArray && task.node.state === 'TASK_FINISHED')
        this.report('task-result-true', task.id, validateLateSuccess(facts, task));
      else if (endsWhileWaiting)
        this.checkWithOthers(task, () =>
          this.report('task-result-true', task.id, validateResult(facts, task)),
        );
      if (ended) this.report('requeue-bounded', task.id, validateCause(facts, task, ended));
      if (started && task.isActive)
        this.report('requeue-bounded', task.id, validateSeparation(facts, task));
      this.report('requeue-bounded', task.id, validateLimit(facts, task));
      if (task.isArray) this.report('task-result-true', task.id, validateProgress(facts, task));
    }
    for (const taskId of this.deleted.splice(0)) this.remove(taskId);
  }

  endRun(): void {
    for (const check of this.finalChecks) check();
  }

  onProcessStarted(process: VirtualProcess): void {
    if (!this.facts.records.owns(process.spec)) return;
    const taskId = process.spec.env.MESOZOO_TASK_ID!;
    this.report(
      'task-start-allowed',
      taskId,
      validateProcess(this.facts, this.tasks.get(taskId), process),
    );
  }

  onReply(call: Call, reply: Record<string, unknown>): void {
    const { facts } = this;
    const { endpoint, body, sentMs } = call;
    const task = this.tasks.get(body.taskId ?? '');
    if (task !== undefined)
      this.report('task-command-durable', task.id, validateEffect(facts, task, call));
    if (task?.isArchived) this.archivedReads++;
    if (endpoint === 'task.list')
      this.report(
        'task-reply-true',
        'API:',
        validatePage(facts, call, reply as TaskReplies['list']),
      );
    if (endpoint === 'task.submit' || endpoint === 'task.retry')
      this.claim(`the key ${body.idempotencyKey}`, reply.taskId as string);
    for (const report of this.listReports(endpoint, reply)) {
      this.report('task-reply-true', report.taskId, validateReport(facts, report, sentMs));
      if (endpoint === 'task.wait' && reply.ended !== isFinal(report.state))
        this.report('task-reply-true', report.taskId, [
          `is ${report.state}, but wait replies ended: ${reply.ended}`,
        ]);
    }
  }

  onRefusal({ endpoint, body, sentMs }: Call, code: string): void {
    const taskId = body.taskId ?? this.identities.get(`the key ${body.idempotencyKey}`) ?? '';
    const task = this.tasks.get(taskId);
    const existed = task !== undefined && task.createdMs < sentMs;
    const isFalse =
      endpoint === 'task.submit'
        ? existed || !SUBMISSION_REFUSALS.includes(code)
        : existed &&
          (code === 'NO_TASK' ||
            (code === 'TASK_ENDED' && !task.hasEnded && !this.mayBeReopened(taskId)));
    if (isFalse)
      this.report('task-reply-true', taskId, [
        `gets ${code} for ${endpoint} ${JSON.stringify(body)}`,
      ]);
  }

  onEvent({ taskId, state }: TaskEvent): void {
    if (isFinal(state) && this.tasks.has(taskId))
      this.report('task-reply-true', taskId, validateReport(this.facts, { taskId, state }, 0));
  }

  private listReports(endpoint: string, reply: Record<string, unknown>): Report[] {
    if (endpoint === 'task.list' || endpoint === 'task.wait')
      return (reply.tasks as Report[]).filter(({ taskId }) => this.tasks.has(taskId));
    return 'taskId' in reply && 'state' in reply ? [reply as Report] : [];
  }

  /**
   * Runs a check that compares a task with others. If one multi may hold only a part of a commit, an
   * effect can be stored before its cause, so the check waits for the end of the run.
   */
  private checkWithOthers(task: StoredTask, check: () => void): void {
    if (!this.splitsCommits && !this.facts.records.hasLargeRequest) {
      check();
      return;
    }
    this.finalChecks.push(() => {
      const isChanged = (task.array ?? task).changes.dependsOn !== undefined;
      if (!isChanged && !this.mayBeReopened(task.id)) check();
    });
  }

  private remove(taskId: string): void {
    const task = this.tasks.get(taskId);
    if (task === undefined) return;
    task.isArchived = true;
    if (!task.hasEnded)
      this.report('task-command-durable', taskId, [`is deleted as ${task.node.state}`]);
  }

  private claim(identity: string, taskId: string): void {
    const other = this.identities.get(identity) ?? taskId;
    this.identities.set(identity, taskId);
    if (other !== taskId)
      this.report('task-created-once', taskId, [`shares ${identity} with ${other}`]);
  }

  private report(checker: CheckerName, taskId: string, findings: Iterable<string>): void {
    for (const finding of findings) this.violations.report(checker, `task ${taskId} ${finding}`);
  }
}
