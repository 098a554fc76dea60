/** The buttons that carry out a problem's remedy. */
import { getAgentName } from '../../../protocol/agents/agent-ids.ts';
import type { Problem } from '../../../protocol/cluster/problems.ts';
import type { HoldCause } from '../../../protocol/tasks/hold-causes.ts';
import { type Content, html } from '../../ui/html.ts';
import { GoneButton } from '../agents/gone-button.ts';
import { sendRequest } from '../api/connection.ts';
import { hasPermission } from '../api/permissions.ts';
import { Action, type ActionProps } from '../components/action.ts';
import { buildHref } from '../navigation/route.ts';
import { BulkButton, type BulkRequest } from '../tasks/list/bulk-button.ts';

export interface RemediesProps {
  readonly problem: Problem;
  /** Shows the outcome elsewhere, because a remedy removes its problem, and the button with it. */
  readonly report: (outcome: string | undefined) => void;
}

/** Shows only what the user may do: a dry run finds the tasks that they control. */
export function Remedies({ problem, report }: RemediesProps): Content {
  const { code, agentId } = problem;
  const request = findBulkRequest(problem);
  const isOperator = hasPermission('operate');
  // A release by cause takes only the caller's own tasks, unless that is an operator.
  const q = request?.cause && `cause:${request.cause}${isOperator ? '' : ' owner:me'}`;
  const link =
    q && html`<a class="button" data-row href=${buildHref('tasks', '', { q })}>View tasks</a>`;
  const hostButtons = (isOperator ? listHostActions(problem) : []).map(
    (action) =>
      html`<${Action} key=${action.label} ...${action} run=${async () => void report(await action.run())} />`,
  );
  return html`${request && html`<${BulkButton} request=${request} report=${report}>${link}<//>`}
    ${isOperator && code === 'TASK_UNREACHABLE' && agentId && html`<${GoneButton} agentId=${agentId} report=${report} />`}
    ${hostButtons}`;
}

function findBulkRequest({ code, object, tasks = [] }: Problem): BulkRequest | undefined {
  const [kind, name] = object.split('/');
  if (kind === 'hold') return { do: 'release', cause: name as HoldCause };
  if (code === 'TASK_HELD') return { do: 'release', search: `id:${name}` };
  if (tasks.length === 0) return undefined;
  const search = `id:${tasks.join()}`;
  if (code === 'TASK_UNREACHABLE') return { do: 'requeue', search: `state:unreachable ${search}` };
  return code === 'AGENT_FAULT' ? { do: 'retry', search } : undefined;
}

function listHostActions({ code, agentId, tasks }: Problem): readonly ActionProps[] {
  if (agentId === undefined || code !== 'AGENT_FAULT') return [];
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
