/** The button that marks an agent as gone. A dry run tells beforehand if that would be refused. */
import type { VNode } from 'preact';
import { getAgentName } from '../../../protocol/agents/agent-ids.ts';
import { html } from '../../ui/html.ts';
import { sendRequest } from '../api/connection.ts';
import { denyUnlessOperator } from '../api/permissions.ts';
import { useRequest } from '../api/use-request.ts';
import { Action } from '../components/action.ts';
import { formatMessage, pluralize } from '../components/format.ts';
import { toSentence } from '../tasks/explanation.ts';

export interface GoneButtonProps {
  readonly agentId: string;
  /** Shows the outcome elsewhere, because the button goes with the agent. */
  readonly report: (outcome: string) => void;
}

export function GoneButton({ agentId, report }: GoneButtonProps): VNode {
  const name = getAgentName(agentId);
  const denied = denyUnlessOperator();
  const { value, error } = useRequest(
    'cluster.gone',
    denied === undefined ? { agentId, dryRun: true } : undefined,
  );
  // A leader of release 1.5 refuses the dry run itself, which says nothing about the agent.
  const refusal =
    error?.code === 'AGENT_HAS_VOLUMES' ? toSentence(formatMessage(error.message)) : undefined;
  const run = async () => {
    const { lostAttempts, services } = await sendRequest('cluster.gone', { agentId });
    const sentences = [
      `${name} is marked as gone.`,
      lostAttempts &&
        `It had ${pluralize(lostAttempts, 'task')}. Those that allow it run again, and the others have ended as lost.`,
      services && `Affected services: ${services.join(', ')}.`,
    ];
    report(sentences.filter(Boolean).join(' '));
  };
  return html`<${Action} label="Mark as gone" kind="danger" run=${run}
    denied=${denied ?? refusal} disabled=${(value ?? error) === undefined}
    confirm=${`${name} can never register again. All its tasks count as lost, and are requeued if they allow it.`} />`;
}
