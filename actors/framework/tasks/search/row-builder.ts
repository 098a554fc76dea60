/** Builds the rows of a search reply, each with a short status text. */
import { getAgentName } from '../../../../protocol/agents/agent-ids.ts';
import type { TaskId } from '../../../../protocol/core/ids.ts';
import type { TaskLine } from '../../../../protocol/tasks/task-search.ts';
import { howItEnded } from '../../../../protocol/tasks/text/format-result.ts';
import { whenAndWhere } from '../lifecycle/translation.ts';
import { arrayViewOf } from '../model/array-progress.ts';
import { submittedAs, type Task } from '../model/task.ts';
import { mayLookInto } from '../queries/authorization.ts';
import { type ExplainDeps, explainTask } from '../queries/explain.ts';
import { columnsOf } from '../store/filter.ts';

/** Each explanation examines all agents. */
const KINDS_EXPLAINED_MAX = 32;

/**
 * Builds the rows of one reply. Tasks with equal requests wait for the same reason, which is
 * computed once.
 */
export class Lines {
  private readonly deps: ExplainDeps;
  private readonly reasons = new Map<string, string>();

  constructor(deps: ExplainDeps) {
    this.deps = { ...deps, skipQueuePosition: true };
  }

  /** `found` is the number of an array's elements in the result. */
  lineOf(task: Task, found: number): TaskLine {
    const { id, number, name, owner, queue, state } = columnsOf(task);
    return {
      taskId: id,
      number,
      name,
      owner,
      role: queue,
      state,
      what: task.array === undefined ? this.whatItDoes(task) : this.whyNextWaits(task),
      resources: task.request.resources,
      submittedAtMs: task.submittedAtMs,
      startedAtMs: task.attempt?.startedAtMs,
      endedAtMs: task.endedAtMs,
      ...(task.array && { array: { ...arrayViewOf(task.array), found } }),
      arrayId: task.element?.array.id,
    };
  }

  private whatItDoes(task: Task): string {
    const { chart, attempt, id, order, request } = task;
    if (chart.isFinal)
      return howItEnded({
        ...task,
        taskId: id,
        number: order,
        name: request.name,
        state: chart.state,
        array: undefined,
        message: mayLookInto(this.deps.caller, task) ? task.message : undefined,
      });
    if (chart.value === 'queued') return this.whyQueued(task);
    if (chart.isActive && chart.value !== 'unreachable')
      return `on ${getAgentName(attempt!.agentId)}`;
    return this.why(task);
  }

  private whyNextWaits(array: Task): string {
    const { chart } = array;
    if (chart.isFinal) return '';
    if (array.array!.held) return 'it is held until it is released';
    if (!chart.isActive && chart.value !== 'queued' && array.array!.live.size === 0)
      return chart.value === 'blocked' ? this.why(array) : 'its begin time has not been reached';
    for (const element of array.array!.live.values())
      if (!element.chart.isActive) return this.whatItDoes(element);
    const atOnce = array.request.array!.atOnce;
    return atOnce !== undefined && arrayViewOf(array.array!).waiting > 0
      ? `it runs ${atOnce} at a time`
      : '';
  }

  private whyQueued(task: Task): string {
    const { reasons } = this;
    const wanted = whenAndWhere(task, submittedAs(task).directoryAgents);
    const isByName = wanted.constraints?.some((one) => 'unique' in one || 'atMost' in one);
    const kind = JSON.stringify([task.owner, { ...wanted, kind: isByName && wanted.kind }]);
    if (!reasons.has(kind) && reasons.size < KINDS_EXPLAINED_MAX) reasons.set(kind, this.why(task));
    return reasons.get(kind) ?? '';
  }

  /** The master runs in this process and replies synchronously. */
  private why(task: Task): string {
    let why = '';
    explainTask(this.deps, task, (reply) => {
      why = reply.why;
      // Replace task ids with names. An explanation mentions only a few tasks.
      for (const { taskId } of reply.dependencies?.filter((one) => why.includes(one.taskId)) ?? [])
        why = why.replace(taskId, this.deps.book.get(taskId as TaskId)?.request.name ?? taskId);
    });
    return why;
  }
}
