/**
 * Rewrites the ids in a master's message as task numbers and agent names, the form that all other
 * output uses. This file also runs in the browser.
 */
import { getAgentName } from '../../agents/agent-ids.ts';
import { taskStates } from '../task-states.ts';
import type { TaskView } from '../task-views.ts';
import type { Explanation } from './format-explanation.ts';
import { formatStateName, formatTaskLabel } from './task-label.ts';

/** Resolves to undefined if the task cannot be looked up. */
export type TaskLookup = (taskId: string) => Promise<TaskView | undefined>;

/** The group is the id without an element's index. Does not match inside a path or an attempt id. */
const TASK_ID = /(?<![\w/.-])(key-[0-9a-f]{16}|[\w-]+-[0-9a-f]{10})(?:_\d+)?(?![\w/-]|\.\w)/g;
const AGENT_ID = /[\w-]+-S\d{1,4}\b/g;
const TASK_STATE = new RegExp(`\\b(${taskStates.join('|')})\\b`, 'g');

/** Looks each task up once. */
export class Abbreviator {
  private readonly lookUp: TaskLookup;
  private readonly lookups = new Map<string, ReturnType<TaskLookup>>();

  constructor(lookUp: TaskLookup) {
    this.lookUp = lookUp;
  }

  /** Replaces task ids by `12 (report)` and TASK_RUNNING by `running`. An unknown id stays. */
  async replaceTaskIds(text: string): Promise<string> {
    const taskIds = Array.from(text.matchAll(TASK_ID), ([, taskId]) => taskId!);
    for (const taskId of taskIds)
      if (!this.lookups.has(taskId)) this.lookups.set(taskId, this.lookUp(taskId));
    const tasks = await Promise.all(taskIds.map((taskId) => this.lookups.get(taskId)));
    return text
      .replace(TASK_STATE, (_, state) => formatStateName(state))
      .replace(TASK_ID, (taskId, baseId: string) => {
        const task = tasks[taskIds.indexOf(baseId)];
        return task === undefined ? taskId : formatTaskLabel({ ...task, taskId });
      });
  }

  /** Like `replaceTaskIds`, and also replaces agent ids by agent names. */
  replaceIds(text: string): Promise<string> {
    return this.replaceTaskIds(text.replace(AGENT_ID, getAgentName));
  }

  /** Replaces the ids in the texts of an explanation. Those of its dependencies stay. */
  async replaceInExplanation<Reply extends Explanation>(reply: Reply): Promise<Reply> {
    const replace = (text: string) => this.replaceIds(text);
    const { summary, before, directory, agents } = reply;
    return {
      ...reply,
      summary: await replace(summary),
      ...(before && {
        before: await Promise.all(
          before.map(async (each) => ({ ...each, id: await replace(each.id) })),
        ),
      }),
      ...(agents && {
        agents: await Promise.all(
          agents.map(async (each) => ({
            ...each,
            lacks: await Promise.all(each.lacks.map(replace)),
          })),
        ),
      }),
      ...(directory && { directory: { ...directory, agents: directory.agents.map(getAgentName) } }),
    };
  }
}
