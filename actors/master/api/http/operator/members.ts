/** Takes agents and frameworks out of use. Each function throws BAD_REQUEST with Mesos' text. */
import type { AgentId, FrameworkId } from '../../../../../protocol/core/ids.ts';
import type { Mesos } from '../../../../../protocol/mesos/messages.ts';
import type { Caller } from '../../../../shared/auth/caller.ts';
import { emptyAnswer, textAnswer } from '../../../../shared/http/answers.ts';
import { checkTeardown } from '../../../frameworks/calls/rights.ts';
import type { Kernel } from '../../../leadership/kernel.ts';
import { refuse } from './refusals.ts';

interface AboutAgent {
  readonly agent_id: Mesos<'AgentID'>;
}

/** Mesos' drain kills at once. */
export function drainAgent(kernel: Kernel, call: Mesos<'master.Call.DrainAgent'>) {
  const { max_grace_period: grace, mark_gone: thenGone } = call;
  const agentId = knownId(kernel, call);
  if (kernel.schedule.unavailabilityOf(agentId) !== undefined)
    refuse(`Agent ${agentId} is part of a maintenance schedule`);
  const seconds = grace === undefined ? -1 : (grace.seconds ?? 0) + (grace.nanos ?? 0) / 1e9;
  const graceSecondsMax = seconds < 0 ? undefined : seconds;
  kernel.agentKeeper.drain({ agentId, withinSeconds: 0, graceSecondsMax, thenGone });
  return emptyAnswer(200);
}

/** Our drain without a time. */
export function deactivateAgent(kernel: Kernel, call: AboutAgent) {
  const agentId = knownId(kernel, call);
  if (!kernel.operators.maintenance.drainOf(agentId)) kernel.agentKeeper.drain({ agentId });
  return emptyAnswer(200);
}

export function reactivateAgent({ operators, agentKeeper }: Kernel, call: AboutAgent) {
  const agentId = call.agent_id.value as AgentId;
  if (!operators.maintenance.drainOf(agentId)) refuse('Agent is not deactivated');
  agentKeeper.undrain({ agentId });
  return emptyAnswer(200);
}

export function markAgentGone({ agents, operators, agentKeeper }: Kernel, call: AboutAgent) {
  const agentId = call.agent_id.value as AgentId;
  if (!agents.get(agentId) && !operators.maintenance.get(agentId))
    return textAnswer(404, `Agent '${agentId}' not found`);
  agentKeeper.gone({ agentId });
  return emptyAnswer(200);
}

export function tearDown({ frameworks }: Kernel, id: string, caller: Caller) {
  const framework = frameworks.get(id as FrameworkId);
  if (framework === undefined || framework.isTornDown)
    refuse('No framework found with specified ID');
  if (framework.isBundled)
    refuse(`Framework ${id} belongs to the cluster itself: end its tasks with 'mesozoo kill'`);
  checkTeardown(caller, framework);
  frameworks.tearDown(framework);
  return emptyAnswer(200);
}

function knownId({ agents, operators }: Kernel, call: AboutAgent): AgentId {
  const agentId = call.agent_id.value as AgentId;
  if (!agents.get(agentId) && !operators.maintenance.drainOf(agentId)) refuse('Unknown agent');
  return agentId;
}
