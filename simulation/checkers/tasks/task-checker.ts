/** Checks the promises about tasks at each commit, reply and process start. README.md lists them. */
import type { TaskNode, TaskStateNode } from '#actors/framework/tasks/model/task-codec.ts';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { TaskEvent } from '#protocol/tasks/task-views.ts';
import type { CheckerName, Violations } from '../../core/violations.ts';
import type { TaskRecordListener } from '../../oracles/task-oracle.ts';
import type { VirtualProcess } from '../../processes/processes.ts';
import type { Call, ReplyListener } from '../../records/task-records.ts';
import type { TaskFacts } from './facts.ts';
import { validateOutcome, validateResult, validateRetries } from './outcomes.ts';
import { type Report, validateEffect, validatePage, validateReport } from './replies.ts';
import { validateProcess, validateStart } from './starts.ts';
import { StoredTask } from './stored-task.ts';

/** The users' submissions are well-formed. BAD_REQUEST is for a deadline that has passed. */
const SUBMISSION_REFUSALS = ['LEASE_ENDED', 'GANG_TOO_LARGE', 'NOT_FINALIZED', 'BAD_REQUEST'];

export class TaskChecker implements TaskRecordListener, ReplyListener {
  readonly tasks = new Map<string, StoredTask>();
  private readonly violations: Violations;
  private readonly facts: TaskFacts;
  /** Task ids by what only one task may have: a number, a key, or a schedule's due time. */
  private readonly identities = new Map<string, string>();
  /** Elements are written before their array. Until then, a new leader would discard them. */
  private readonly created = new Map<string, TaskNode>();
  private written: (readonly [taskId: string, TaskStateNode])[] = [];
  private readonly deleted: string[] = [];

  constructor(violations: Violations, sources: Omit<TaskFacts, 'tasks'>) {
    this.violations = violations;
    this.facts = { ...sources, tasks: this.tasks };
  }

  onCreated(taskId: string, node: TaskNode): void {
    if (node.request === undefined || this.facts.records.owns(node.request))
      this.created.set(taskId, node);
  }

  onState(taskId: string, node: TaskStateNode): void {
    if (this.created.has(taskId) || this.tasks.has(taskId)) this.written.push([taskId, node]);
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
    for (const [taskId, node] of this.created)
      if (node.element === undefined) this.add(taskId, node);
    for (const [taskId, node] of this.created)
      if (tasks.has(node.element!.array)) this.add(taskId, node);
    const changes = this.written.flatMap(([taskId, node]) => {
      const task = tasks.get(taskId);
      return task ? { task, hadEnded: task.hasEnded, ...task.update(node, facts.nowMs()) } : [];
    });
    for (const { task, hadEnded, ended, started } of changes) {
      if (ended) this.report('attempt-outcome-true', task.id, validateOutcome(facts, task, ended));
      if (started && task.isActive)
        this.report('task-start-allowed', task.id, validateStart(facts, task));
      if (started ?? ended) this.report('task-retries', task.id, validateRetries(facts, task));
      if (task.hasEnded && !hadEnded && task.attempts.at(-1)?.outcome?.state !== task.node.state)
        this.report('task-result-true', task.id, validateResult(facts, task));
    }
    for (const taskId of this.deleted.splice(0)) this.remove(taskId);
    this.written = this.written.filter(([taskId]) => this.created.has(taskId));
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

  private add(taskId: string, node: TaskNode): void {
    this.created.delete(taskId);
    if (this.tasks.has(taskId)) this.report('task-created-once', taskId, ['is created again']);
    const array = node.element && this.tasks.get(node.element.array);
    this.tasks.set(taskId, new StoredTask(taskId, node, array, this.facts.nowMs()));
    if (node.request === undefined) return;
    this.claim(`the number ${node.order}`, taskId);
    const { MESOZOO_SCHEDULE: schedule, MESOZOO_DUE_AT: dueAt } = node.request.env;
    if (schedule !== undefined) this.claim(`the run of ${schedule} at ${dueAt}`, taskId);
  }

  private remove(taskId: string): void {
    this.created.delete(taskId);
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
