/** Tasks as lines of a list: each with a few words on what it does. */
import { agentNameOf } from '../../../../protocol/agents/agent-ids.ts';
import type { TaskId } from '../../../../protocol/core/ids.ts';
import type { TaskLine } from '../../../../protocol/tasks/task-search.ts';
import { howItEnded } from '../../../../protocol/tasks/text/end-words.ts';
import { type ExplainDeps, explainTask } from '../api/explain.ts';
import { columnsOf } from '../api/filter.ts';
import { mayLookInto } from '../api/rights.ts';
import { arrayViewOf } from '../model/arrays.ts';
import { submittedAs, type Task } from '../model/task.ts';
import { whenAndWhere } from '../submit/translation.ts';

/** Each costs a look at all agents. */
const KINDS_EXPLAINED_MAX = 32;

/** For one answer: those that ask for the same wait for the same reason, which is looked for once. */
export class Lines {
  private readonly deps: ExplainDeps;
  private readonly reasons = new Map<string, string>();

  constructor(deps: ExplainDeps) {
    this.deps = { ...deps, withoutPlace: true };
  }

  /** `found`: of an array, how many of its elements the list has. */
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
      return `on ${agentNameOf(attempt!.agentId)}`;
    return this.why(task);
  }

  private whyNextWaits(array: Task): string {
    const { chart } = array;
    if (chart.isFinal) return '';
    if (array.array!.held) return 'it is held until somebody releases it';
    if (!chart.isActive && chart.value !== 'queued' && array.array!.live.size === 0)
      return chart.value === 'blocked' ? this.why(array) : 'its begin has not come';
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

  /** The master is in this process, and answers at once. */
  private why(task: Task): string {
    let why = '';
    explainTask(this.deps, task, (reply) => {
      why = reply.why;
      // People know tasks by name; `explain` names no more than a few.
      for (const { taskId } of reply.dependencies?.filter((one) => why.includes(one.taskId)) ?? [])
        why = why.replace(taskId, this.deps.book.get(taskId as TaskId)?.request.name ?? taskId);
    });
    return why;
  }
}
