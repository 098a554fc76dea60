/**
 * Rewrites the ids in a master's message as task numbers and agent names, the form that all other
 * output uses. This file also runs in the browser.
 */
import { getAgentName } from '../../agents/agent-ids.ts';
import { taskStates } from '../task-states.ts';
import type { TaskView } from '../task-views.ts';
import type { Explanation } from './format-explanation.ts';
import { formatStateName, formatTaskLabel } from './task-label.ts';

/** The results of the lookups; undefined for one that has failed. */
export type KnownTasks = readonly (TaskView | undefined)[];

/** The group is the id without an element's index. Does not match inside a path or an attempt id. */
const TASK_ID = /(?<![\w/.-])(key-[0-9a-f]{16}|[\w-]+-[0-9a-f]{10})(?:_\d+)?(?![\w/-]|\.\w)/g;
const AGENT_ID = /[\w-]+-S\d{1,4}\b/g;
const TASK_STATE = new RegExp(`\\b(${taskStates.join('|')})\\b`, 'g');

/** Returns the ids of the tasks to look up for a text. */
export function listTaskIds(text: string): readonly string[] {
  return [...new Set(Array.from(text.matchAll(TASK_ID), ([, taskId]) => taskId!))];
}

/** Replaces task ids by `12 (report)` and TASK_RUNNING by `running`. An unknown id stays. */
export function replaceTaskIds(text: string, tasks: KnownTasks): string {
  return text
    .replace(TASK_STATE, (_, state) => formatStateName(state))
    .replace(TASK_ID, (taskId, baseId: string) => {
      const task = tasks.find((one) => one?.taskId === baseId);
      return task === undefined ? taskId : formatTaskLabel({ ...task, taskId });
    });
}

/** Like `replaceTaskIds`, and also replaces agent ids by agent names. */
export function replaceIds(text: string, tasks: KnownTasks): string {
  return replaceTaskIds(text.replace(AGENT_ID, getAgentName), tasks);
}

/** Replaces the ids in the texts of an explanation. Those of its dependencies stay. */
export function replaceIdsInExplanation<Reply extends Explanation>(
  reply: Reply,
  tasks: KnownTasks,
): Reply {
  const replace = (text: string) => replaceIds(text, tasks);
  const { summary, before, directory, agents } = reply;
  return {
    ...reply,
    summary: replace(summary),
    ...(before && { before: before.map((each) => ({ ...each, id: replace(each.id) })) }),
    ...(agents && { agents: agents.map((each) => ({ ...each, lacks: each.lacks.map(replace) })) }),
    ...(directory && { directory: { ...directory, agents: directory.agents.map(getAgentName) } }),
  };
}
