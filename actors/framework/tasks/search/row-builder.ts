/** Builds the rows of a search reply, each with a short status text. */

import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import type { TaskRow } from '#protocol/tasks/task-search.ts';
import { formatFailure } from '#protocol/tasks/text/format-result.ts';
import { toResourceRequest } from '../lifecycle/translation.ts';
import { toArrayView } from '../model/array-progress.ts';
import { getSubmittedTask, type Task } from '../model/task.ts';
import { mayControlTask } from '../queries/authorization.ts';
import { getExpectedStartMs } from '../queries/expected-start.ts';
import {
  describeHold,
  type ExplainDeps,
  explainTask,
  explainUncreated,
} from '../queries/explain.ts';
import { toColumns } from '../store/filter.ts';

/** Each explanation examines all agents. */
const KINDS_EXPLAINED_MAX = 32;

export type RowBuilderDeps = ExplainDeps & Pick<BundledDeps, 'getExpectedStartMs'>;

/**
 * Builds the rows of one reply. Tasks with equal requests wait for the same reason, which is
 * computed once.
 */
export class RowBuilder {
  private readonly deps: RowBuilderDeps;
  private readonly reasons = new Map<string, string>();

  constructor(deps: RowBuilderDeps) {
    this.deps = { ...deps, skipQueuePosition: true };
  }

  /** `found` is the number of an array's elements in the result. */
  buildRow(task: Task, found: number): TaskRow {
    const { id, number, name, owner, queue, state } = toColumns(task);
    return {
      taskId: id,
      number,
      name,
      owner,
      role: queue,
      function: task.request.function,
      state,
      statusText: task.array === undefined ? this.describeStatus(task) : this.describeArray(task),
      resources: task.request.resources,
      submittedAtMs: task.submittedAtMs,
      expectedStartMs: getExpectedStartMs(task, this.deps.getExpectedStartMs),
      startedAtMs: task.attempt?.startedAtMs,
      endedAtMs: task.endedAtMs,
      ...(task.array && { array: { ...toArrayView(task.array), found } }),
      arrayId: task.element?.array.id,
    };
  }

  private describeStatus(task: Task): string {
    const { chart, attempt } = task;
    if (chart.isFinal)
      return formatFailure({
        ...task,
        state: chart.state,
        array: undefined,
        message: mayControlTask(this.deps.caller, task) ? task.message : undefined,
        memoryKill: mayControlTask(this.deps.caller, task) ? task.memoryKill : undefined,
      });
    if (chart.value === 'queued') return this.explainQueued(task);
    if (chart.isActive && chart.value !== 'unreachable')
      return `on ${getAgentName(attempt!.agentId)}${attempt!.revocable ? ', revocable' : ''}`;
    return this.explain(task);
  }

  private describeArray(array: Task): string {
    const { chart } = array;
    if (chart.isFinal) return '';
    if (array.array!.held) return describeHold(array);
    if (!chart.isActive && chart.value !== 'queued' && array.array!.live.size === 0)
      return chart.value === 'blocked'
        ? this.explain(array)
        : 'its begin time has not been reached';
    for (const element of array.array!.live.values())
      if (!element.chart.isActive) return this.describeStatus(element);
    return explainUncreated(this.deps.taskStore, array).summary;
  }

  private explainQueued(task: Task): string {
    // A call asks for no resources, but waits for a worker of its function, or for its throttle.
    if (task.call !== undefined) return this.explain(task);
    const { reasons } = this;
    const request = toResourceRequest(task, getSubmittedTask(task).directoryAgents);
    const isByName = request.constraints?.some((one) => 'unique' in one || 'atMost' in one);
    // The explanation of a requeued task begins with its own cause, so no other task shares it.
    const scope = task.requeues === undefined ? task.owner : [task.id];
    const kind = JSON.stringify([scope, { ...request, kind: isByName && request.kind }]);
    if (!reasons.has(kind) && reasons.size < KINDS_EXPLAINED_MAX)
      reasons.set(kind, this.explain(task));
    // Beyond `KINDS_EXPLAINED_MAX` different requests in one reply, a row gets no status text.
    return reasons.get(kind) ?? '';
  }

  /** Replaces task ids with names. An explanation mentions only a few tasks. */
  private explain(task: Task): string {
    const { summary, dependencies = [] } = explainTask(this.deps, task);
    const getName = (id: string) => this.deps.taskStore.get(id as TaskId)?.request.name ?? id;
    return dependencies
      .filter(({ taskId }) => summary.includes(taskId))
      .reduce((text, { taskId }) => text.replace(taskId, getName(taskId)), summary);
  }
}
