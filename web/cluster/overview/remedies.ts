/** The buttons that carry out a problem's remedy, and the link to what it is about. */
import { getAgentName } from '../../../protocol/agents/agent-ids.ts';
import type { Problem } from '../../../protocol/cluster/problems.ts';
import type { HoldCause } from '../../../protocol/tasks/hold-causes.ts';
import { type Content, html } from '../../ui/html.ts';
import { sendRequest, session } from '../api/connection.ts';
import { hasPermission } from '../api/permissions.ts';
import { useRequest } from '../api/use-request.ts';
import { Action } from '../components/action.ts';
import { pluralize } from '../components/format.ts';
import { buildHref } from '../navigation/route.ts';
import { formatBulkReply } from '../tasks/list/bulk-actions.ts';

const IDS_PER_LINK = 300;

/** Shows only what the user may do. */
export function Remedies({ problem }: { problem: Problem }): Content {
  const { code, object, owner, tasks, agentId } = problem;
  const [kind, name = ''] = object.split('/');
  if (kind === 'hold') return html`<${ReleaseHeld} cause=${name} />`;
  if (code === 'TASK_UNREACHABLE' && tasks) return html`<${Requeue} numbers=${tasks} />`;
  const isOperator = hasPermission('operate');
  const mayControl = isOperator || owner === session.value?.owner;
  if (code === 'TASK_HELD' && kind === 'task' && mayControl) {
    const release = async () => void (await sendRequest('task.release', { taskId: name }));
    return html`<${Action} label="Release" run=${release} />`;
  }
  if (code !== 'AGENT_FAULT' || agentId === undefined) return undefined;
  const change = (verb: 'drain' | 'undrain') => async () =>
    void (await sendRequest(`cluster.${verb}`, { agentId }));
  const retry = async () =>
    formatBulkReply(
      await sendRequest('task.bulk', { do: 'retry', search: `id:${tasks!.join()}` }),
      'resubmitted',
    );
  return [
    tasks?.[0] &&
      mayControl &&
      html`<${Action} label=${`Retry ${pluralize(tasks.length, 'task')}`} run=${retry} />`,
    tasks &&
      isOperator &&
      html`<${Action} label="Use the host again" run=${change('undrain')} confirm="Has it been repaired?" />`,
    isOperator &&
      html`<${Action} label="Drain" run=${change('drain')} subject=${agentId} confirm=${`${getAgentName(agentId)} will get no new tasks.`} />`,
  ];
}

function ReleaseHeld({ cause }: { cause: HoldCause }): Content {
  const request = { do: 'release', cause } as const;
  const { value: held } = useRequest('task.bulk', { ...request, dryRun: true });
  if (!held?.count) return undefined;
  const q = `id:${held.taskIds.slice(0, IDS_PER_LINK).join()}`;
  const run = async () => formatBulkReply(await sendRequest('task.bulk', request), 'released');
  return html`<${Action} label=${`Release ${pluralize(held.count, 'task')}`} run=${run}
      subject=${`${held.count} ${q}`} confirm="Work that was done already will be done again." />
    <a class="button" data-row href=${buildHref('tasks', '', { q })}>View tasks</a>`;
}

function Requeue({ numbers }: { numbers: readonly string[] }): Content {
  // The dry run counts those that the user may control.
  const search = `state:unreachable id:${numbers.join()}`;
  const dryRun = { do: 'kill', search, dryRun: true } as const;
  const { value } = useRequest('task.bulk', dryRun);
  if (!value?.count) return undefined;
  const run = async () => {
    let count = 0;
    for (const taskId of numbers) {
      const { state, redacted } = await sendRequest('task.get', { taskId });
      // A task that was requeued meanwhile may be running elsewhere by now.
      if (state !== 'TASK_UNREACHABLE' || redacted) continue;
      await sendRequest('task.requeue', { taskId });
      count += 1;
    }
    return `${count} requeued.`;
  };
  return html`<${Action} label=${`Requeue ${pluralize(value.count, 'task')}`} run=${run} subject=${search}
    confirm="What still runs on that host will run twice." />`;
}
