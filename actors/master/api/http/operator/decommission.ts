/**
 * The calls that take agents and frameworks out of service. They throw BAD_REQUEST with Mesos'
 * message.
 */

import { checkTeardown } from '#actors/master/frameworks/permissions.ts';
import type { Kernel } from '#actors/master/kernel/kernel.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import { emptyResponse, textResponse } from '#actors/shared/http/responses.ts';
import type { AgentId, FrameworkId } from '#protocol/core/ids.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import { reject, withErrorPrefix } from './errors.ts';

interface AgentCall {
  readonly agent_id: Mesos<'AgentID'>;
}

/** A Mesos drain kills the tasks immediately. */
export function drainAgent(kernel: Kernel, call: Mesos<'master.Call.DrainAgent'>) {
  const { max_grace_period: grace, mark_gone: thenGone } = call;
  const agentId = requireKnownAgent(kernel, call);
  if (kernel.schedule.getUnavailability(agentId) !== undefined)
    reject(`Agent ${agentId} is part of a maintenance schedule`);
  const seconds = grace === undefined ? -1 : (grace.seconds ?? 0) + (grace.nanos ?? 0) / 1e9;
  const graceSecondsMax = seconds < 0 ? undefined : seconds;
  kernel.agentController.drain({ agentId, withinSeconds: 0, graceSecondsMax, thenGone });
  return emptyResponse(200);
}

/** Deactivation is our drain without a deadline. */
export function deactivateAgent(kernel: Kernel, call: AgentCall) {
  const agentId = requireKnownAgent(kernel, call);
  if (!kernel.operators.maintenance.getDrain(agentId)) kernel.agentController.drain({ agentId });
  return emptyResponse(200);
}

export function reactivateAgent({ operators, agentController }: Kernel, call: AgentCall) {
  const agentId = call.agent_id.value as AgentId;
  if (!operators.maintenance.getDrain(agentId)) reject('Agent is not deactivated');
  agentController.undrain({ agentId });
  return emptyResponse(200);
}

export function markAgentGone(
  { agents, operators, agentController, volumes }: Kernel,
  call: AgentCall,
) {
  const agentId = call.agent_id.value as AgentId;
  if (!agents.get(agentId) && !operators.maintenance.get(agentId))
    return textResponse(404, `Agent '${agentId}' not found`);
  // As in Mesos, the call gives up the volumes of frameworks. It has no field for those of users.
  const loseVolumes = !volumes.hasUserVolumes(agentId);
  withErrorPrefix('Failed to mark the agent as gone', () =>
    agentController.markGone({ agentId, loseVolumes }),
  );
  return emptyResponse(200);
}

export function tearDown({ frameworks }: Kernel, id: string, caller: Caller) {
  const framework = frameworks.get(id as FrameworkId);
  if (framework === undefined || framework.isTornDown)
    reject('No framework found with specified ID');
  if (framework.isBundled)
    reject(`Framework ${id} belongs to the cluster itself: end its tasks with 'mesozoo kill'`);
  checkTeardown(caller, framework);
  frameworks.tearDown(framework);
  return emptyResponse(200);
}

function requireKnownAgent({ agents, operators }: Kernel, call: AgentCall): AgentId {
  const agentId = call.agent_id.value as AgentId;
  if (!agents.get(agentId) && !operators.maintenance.getDrain(agentId)) reject('Unknown agent');
  return agentId;
}
