/** Keeps the tasks of an application with networks on its agent (placement/application-agent.ts). */
import type { Constraint } from '#protocol/resources/constraints.ts';
import type { Definition } from '../model/records.ts';
import type { Deps } from '../store/deps.ts';
import type { ServiceStore } from '../store/service-store.ts';

/** Returns undefined for a version without `networks`, and until an agent is chosen. */
export function findBoundAgent(store: ServiceStore, { settings }: Definition): string | undefined {
  return settings.networks && store.services.get(settings.name)?.binding?.agentId;
}

export function listBindingConstraints(store: ServiceStore, version: Definition): Constraint[] {
  const equals = findBoundAgent(store, version);
  const because = `the application ${version.settings.application} has its networks on ${equals}`;
  return equals === undefined ? [] : [{ attribute: 'agentId', equals, because }];
}

/** Returns why no task of the version can start on its application's agent now, if none can. */
export function explainBindingWait(
  { store, serviceHost }: Deps,
  version: Definition,
): string | undefined {
  const { name, application, networks } = version.settings;
  if (networks === undefined) return undefined;
  const subject = `the application ${application} has private networks`;
  const agentId = findBoundAgent(store, version);
  if (agentId === undefined || serviceHost.isAgentGone(agentId)) {
    const reason = store.services.get(name)?.volatile.bindingObstacle ?? 'none is chosen yet';
    return `${subject} and needs one agent, but ${reason}`;
  }
  const agent = serviceHost.getAgent(agentId);
  if (agent === undefined)
    return `${subject} on ${agentId}, which is not connected: start that agent, or if it will not return, run "mesozoo agent gone" for it`;
  if (!agent.isDrained) return undefined;
  return `${subject} on ${agentId}, which is drained: undrain it, or stop and apply the application, which moves it unless it has volumes or host paths there`;
}
