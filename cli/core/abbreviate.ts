/** Rewrites the ids in a master's message as task numbers and agent names, the form that all other output uses. */

import { getAgentName } from '../../protocol/agents/agent-ids.ts';
import { taskStates } from '../../protocol/tasks/task-states.ts';
import type { TaskView } from '../../protocol/tasks/task-views.ts';
import { formatTaskLabel } from '../../protocol/tasks/text/task-label.ts';
import type { Connection } from '../../runtime/nats/client-connection.ts';
import { formatState } from '../format/labels.ts';
import { orUndefined } from './cluster-status.ts';

/** The group is the id without an element's index. Does not match inside a path or an attempt id. */
const TASK_ID = /(?<![\w/.-])(key-[0-9a-f]{16}|[\w-]+-[0-9a-f]{10})(?:_\d+)?(?![\w/-]|\.\w)/g;
const AGENT_ID = /[\w-]+-S\d{1,4}\b/g;
const TASK_STATE = new RegExp(`\\b(${taskStates.join('|')})\\b`, 'g');
/** The lookup is cosmetic, so it must not delay the message for long. */
const LOOKUP = { deadlineMs: 1_000, retryTimeoutMs: 0 };

/** Replaces task ids by `12 (report)` and TASK_RUNNING by `running`. An id that cannot be looked up stays. */
export async function abbreviateTaskIds(connection: Connection, text: string): Promise<string> {
  const taskIds = new Set(Array.from(text.matchAll(TASK_ID), ([, taskId]) => taskId!));
  const lookUp = async (taskId: string) => {
    const reply = connection.request<TaskView>(connection.subjects.task('get'), { taskId }, LOOKUP);
    return [taskId, await orUndefined(reply)] as const;
  };
  const tasks = new Map(await Promise.all(Array.from(taskIds, lookUp)));
  return text
    .replace(TASK_STATE, (_, state) => formatState(state))
    .replace(TASK_ID, (taskId, baseId: string) => {
      const task = tasks.get(baseId);
      return task === undefined ? taskId : formatTaskLabel({ ...task, taskId });
    });
}

/** Like `abbreviateTaskIds`, and also replaces agent ids by agent names. */
export async function abbreviateIds(connection: Connection, text: string): Promise<string> {
  return abbreviateTaskIds(connection, text.replace(AGENT_ID, getAgentName));
}
