/** The buttons that carry out a problem's remedy. */
import { getAgentName } from '../../../protocol/agents/agent-ids.ts';
import type { Problem } from '../../../protocol/cluster/problems.ts';
import type { HoldCause } from '../../../protocol/tasks/hold-causes.ts';
import type { TaskReplies } from '../../../protocol/tasks/task-api.ts';
import { type Content, html } from '../../ui/html.ts';
import { getGoneAction } from '../agents/agent.ts';
import { asApiError } from '../api/api-error.ts';
import { sendRequest } from '../api/connection.ts';
import { hasPermission } from '../api/permissions.ts';
import { useRequest } from '../api/use-request.ts';
import { Action, type ActionProps } from '../components/action.ts';
import { pluralize } from '../components/format.ts';
import { buildHref } from '../navigation/route.ts';
import { formatBulkReply } from '../tasks/list/bulk-actions.ts';

const IDS_PER_LINK = 300;

interface BulkRequest {
  readonly do: 'release' | 'retry' | 'kill';
  readonly search?: string;
  readonly cause?: HoldCause;
}

export interface RemediesProps {
  readonly problem: Problem;
  /** Shows the outcome elsewhere, because a remedy removes its problem, and the button with it. */
  readonly report: (outcome: string | undefined) => void;
}

/** Shows only what the user may do: a dry run finds the tasks that they control. */
export function Remedies({ problem, report }: RemediesProps): Content {
  const request = findBulkRequest(problem);
  const { value: found } = useRequest('task.bulk', request && { ...request, dryRun: true });
  const hasTasks = request !== undefined && found !== undefined && found.count > 0;
  const actions = [
    ...(hasTasks ? [getTaskAction(problem, request, found)] : []),
    ...(hasPermission('operate') ? listHostActions(problem) : []),
  ];
  const buttons = actions.map(
    (action) =>
      html`<${Action} key=${action.label} ...${action} run=${async () => void report(await action.run())} />`,
  );
  if (!hasTasks || request.cause === undefined) return buttons;
  const q = `id:${found.taskIds.slice(0, IDS_PER_LINK).join()}`;
  return html`${buttons}<a class="button" data-row href=${buildHref('tasks', '', { q })}>View tasks</a>`;
}

function findBulkRequest({ code, object, tasks = [] }: Problem): BulkRequest | undefined {
  const [kind, name] = object.split('/');
  if (kind === 'hold') return { do: 'release', cause: name as HoldCause };
  if (code === 'TASK_HELD') return { do: 'release', search: `id:${name}` };
  if (tasks.length === 0) return undefined;
  const search = `id:${tasks.join()}`;
  // There is no bulk requeue. Whoever may kill a task may also requeue it.
  if (code === 'TASK_UNREACHABLE') return { do: 'kill', search: `state:unreachable ${search}` };
  return code === 'AGENT_FAULT' ? { do: 'retry', search } : undefined;
}

function getTaskAction(
  { tasks = [] }: Problem,
  request: BulkRequest,
  found: TaskReplies['bulk'],
): ActionProps {
  const identify = ({ count, taskIds }: TaskReplies['bulk']) => `${count} ${taskIds}`;
  const subject = identify(found);
  const count = pluralize(found.count, 'task');
  if (request.do === 'kill') {
    const confirm = 'What still runs on that host will run twice.';
    return { label: `Requeue ${count}`, subject, confirm, run: () => requeue(tasks) };
  }
  const run = async () => {
    // The cluster may have held further tasks since they were counted.
    if (identify(await sendRequest('task.bulk', { ...request, dryRun: true })) !== subject)
      return 'Nothing was done, because the tasks have changed meanwhile.';
    const done = request.do === 'retry' ? 'resubmitted' : 'released';
    return formatBulkReply(await sendRequest('task.bulk', request), done);
  };
  const confirm = request.cause && 'Work that was done already will be done again.';
  return {
    label: `${request.do === 'retry' ? 'Retry' : 'Release'} ${count}`,
    subject,
    confirm,
    run,
  };
}

/** A refusal, as for a task that forbids it, does not keep the other tasks from being requeued. */
async function requeue(numbers: readonly string[]): Promise<string> {
  let count = 0;
  const reasons: string[] = [];
  for (const taskId of numbers) {
    const { state, redacted } = await sendRequest('task.get', { taskId });
    // A task that was requeued meanwhile may be running elsewhere by now.
    if (state !== 'TASK_UNREACHABLE' || redacted) continue;
    try {
      await sendRequest('task.requeue', { taskId });
      count += 1;
    } catch (error) {
      if (asApiError(error).isTransient) throw error;
      reasons.push(asApiError(error).message);
    }
  }
  const skipped =
    reasons[0] === undefined ? undefined : { count: reasons.length, reason: reasons[0] };
  return formatBulkReply({ count, taskIds: [], skipped }, 'requeued');
}

function listHostActions({ code, agentId, tasks }: Problem): readonly ActionProps[] {
  if (agentId === undefined) return [];
  if (code === 'TASK_UNREACHABLE') return [getGoneAction(agentId)];
  if (code !== 'AGENT_FAULT') return [];
  const name = getAgentName(agentId);
  const change = (verb: 'drain' | 'undrain', outcome: string) => async () => {
    await sendRequest(`cluster.${verb}`, { agentId });
    return outcome;
  };
  const drain = {
    label: 'Drain',
    confirm: `${name} will get no new tasks.`,
    run: change('drain', `${name} gets no new tasks.`),
  };
  const reuse = {
    label: 'Use the host again',
    confirm: 'Has it been repaired?',
    run: change('undrain', `The failures on the host of ${name} no longer count against it.`),
  };
  // Only a host that was found by its failed tasks waits for an operator's word.
  return tasks === undefined ? [drain] : [reuse, drain];
}
