/** Formats an offer according to the framework's capabilities. */

import type { Kernel } from '#actors/master/kernel/kernel.ts';
import type { Framework } from '#actors/master/model/framework.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import type { Offer } from '#protocol/frameworks/framework-events.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import { sortPortsFirst, toMesosRole, toWireResources } from '#protocol/mesos/resource-format.ts';
import type { MesosResource } from '#protocol/resources/mesos-resources.ts';
import { DEFAULT_AGENT_PORT } from './agents.ts';

export function formatOffer(kernel: Kernel, offer: Offer, framework: Framework): Mesos<'Offer'> {
  const { role } = offer.allocation_info;
  return {
    ...offer,
    url: agentUrl(kernel, offer),
    resources: formatResources(sortPortsFirst(offer.resources), role, framework),
    allocation_info: formatAllocationInfo(role, framework),
  };
}

export function formatResources(
  entries: readonly MesosResource[],
  role: string,
  framework: Framework,
) {
  const isRefined = framework.hasCapability('RESERVATION_REFINEMENT');
  const allocation_info = formatAllocationInfo(role, framework);
  return toWireResources(entries, { isRefined }).map(
    (entry) => Object.assign(entry, { allocation_info }) as Mesos<'Resource'>,
  );
}

/** Returns undefined if the agent has not registered with this leader. */
export function agentUrl({ agents }: Kernel, { agent_id }: Pick<Offer, 'agent_id'>) {
  const info = agents.get(agent_id.value as AgentId)?.info;
  if (info === undefined) return undefined;
  const { machineName: hostname, ip, port = DEFAULT_AGENT_PORT } = info;
  return { scheme: 'http', address: { hostname, ip, port }, path: '/slave(1)' };
}

/** `default` and `*` are the same role; use the name that the framework subscribed with. */
function formatAllocationInfo(role: string, framework: Framework) {
  if (!framework.hasCapability('MULTI_ROLE')) return undefined;
  return { role: framework.info.roles?.includes(role) ? role : toMesosRole(role) };
}
