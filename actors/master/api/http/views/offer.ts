/** An offer in the form that its framework understands. */

import type { AgentId } from '../../../../../protocol/core/ids.ts';
import type { Offer } from '../../../../../protocol/frameworks/framework-api.ts';
import type { Mesos } from '../../../../../protocol/mesos/messages.ts';
import {
  mesosRole,
  portsFirst,
  resourcesInForm,
} from '../../../../../protocol/mesos/resource-forms.ts';
import type { MesosResource } from '../../../../../protocol/resources/entries.ts';
import type { Framework } from '../../../frameworks/framework.ts';
import type { Kernel } from '../../../leadership/kernel.ts';
import { USUAL_PORT } from './agents.ts';

export function offerFor(kernel: Kernel, offer: Offer, framework: Framework): Mesos<'Offer'> {
  const { role } = offer.allocation_info;
  return {
    ...offer,
    url: agentUrl(kernel, offer),
    resources: resourcesFor(portsFirst(offer.resources), role, framework),
    allocation_info: allocationFor(role, framework),
  };
}

export function resourcesFor(
  entries: readonly MesosResource[],
  role: string,
  framework: Framework,
) {
  const isRefined = framework.hasCapability('RESERVATION_REFINEMENT');
  const allocation_info = allocationFor(role, framework);
  return resourcesInForm(entries, { isRefined }).map(
    (entry) => Object.assign(entry, { allocation_info }) as Mesos<'Resource'>,
  );
}

/** Undefined for an agent that has not registered with this leader. */
export function agentUrl({ agents }: Kernel, { agent_id }: Pick<Offer, 'agent_id'>) {
  const info = agents.get(agent_id.value as AgentId)?.info;
  if (info === undefined) return undefined;
  const { hostname, ip, port = USUAL_PORT } = info;
  return { scheme: 'http', address: { hostname, ip, port }, path: '/slave(1)' };
}

/** `default` and `*` are one role: it is called as the framework has called it. */
function allocationFor(role: string, framework: Framework) {
  if (!framework.hasCapability('MULTI_ROLE')) return undefined;
  return { role: framework.info.roles?.includes(role) ? role : mesosRole(role) };
}
