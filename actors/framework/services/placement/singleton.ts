/**
 * Keeps a singleton at one process. The master gives a task up when its agent has been silent for a
 * while, but the process may still run. The service remembers such an attempt, and starts nothing
 * until the agent confirms its end or is marked as gone.
 */

import type { InstanceTask } from '../model/contract.ts';
import { type Instance, listInstances, listLiveVersions, type Service } from '../model/records.ts';
import type { Deps } from '../store/deps.ts';

/** Call this when the instance's task has ended, or its record is missing, and before its location is reset. */
export function recordUnconfirmedEnd(
  { store }: Deps,
  service: Service,
  { taskId, location }: Instance,
  task: InstanceTask | undefined,
): void {
  if (!isSingleton(service)) return;
  const agentId = task?.attempt?.agentId ?? location?.agentId;
  if (agentId === undefined || (task !== undefined && !wasGivenUp(task))) return;
  const attemptId = task?.attempt?.attemptId ?? `${taskId}.unknown`;
  const others = service.unconfirmed?.filter((one) => one.attemptId !== attemptId) ?? [];
  service.unconfirmed = [...others, { agentId, attemptId }];
  store.saveService(service);
}

/** Forgets the attempts that are now known to have ended. */
export function confirmEnds({ store, serviceHost }: Deps, service: Service): void {
  const { unconfirmed } = service;
  if (unconfirmed === undefined) return;
  const left = unconfirmed.filter(
    ({ agentId, attemptId }) =>
      isSingleton(service) && !serviceHost.confirmEnded(agentId, attemptId),
  );
  if (left.length === unconfirmed.length) return;
  service.unconfirmed = left.length > 0 ? left : undefined;
  store.saveService(service);
}

/** Explains the waits that no pending instance shows. */
export function* listSingletonWarnings({ tasks }: Deps, service: Service) {
  if (!isSingleton(service)) return;
  const instances = listInstances(service);
  if (instances.length === 0)
    for (const { agentId } of service.unconfirmed ?? []) yield explainUnconfirmed(agentId);
  for (const { location, taskId } of instances)
    if (location && tasks.get(taskId!)?.state === 'TASK_UNREACHABLE')
      yield explainUnconfirmed(location.agentId);
}

export function explainUnconfirmed(agentId: string): string {
  return `the singleton may still run on ${agentId}, and waits until that agent confirms its end: if the agent will not return, make sure that the process has ended, and run "mesozoo agent gone" for it`;
}

function isSingleton(service: Service): boolean {
  return listLiveVersions(service).some(({ settings }) => settings.singleton);
}

/** Whether the master has ended the task without a report from its agent. */
function wasGivenUp({ reason }: InstanceTask): boolean {
  return reason === 'REASON_AGENT_REMOVED' || reason === 'REASON_ATTEMPT_UNKNOWN';
}
