/** The one-off commands that run with a service's last good version: `service run`, and schedules. */

import type { Caller } from '#actors/shared/auth/caller.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { MasterRequest } from '#protocol/nats/endpoints.ts';
import { formatParts } from '#protocol/services/interpolation/syntax.ts';
import { ONE_OFF_LABEL } from '#protocol/tasks/service-tasks.ts';
import { requireOwner } from '../admission/checks.ts';
import type { ScheduledServices, TaskTemplate } from '../model/contract.ts';
import { getDeployment, listLiveVersions, type Service } from '../model/records.ts';
import { explainCommandMove } from '../needs/volume-moves.ts';
import { provideCommandVolumes } from '../placement/shared-volumes.ts';
import { findWait } from '../placement/waits.ts';
import { buildCommand, type Command } from '../rollout/preparation.ts';
import type { Deps } from '../store/deps.ts';

/** Returns the new task's id. Throws NO_SERVICE, NOT_ALLOWED, LEASE_ENDED or BAD_REQUEST. */
export function runOnce(
  deps: Deps,
  { name, argv, lease }: MasterRequest<'service.run'>,
  caller: Caller,
): string {
  const service = deps.store.get(name);
  const { owner } = service;
  requireOwner(service, caller, 'ask');
  const { request: base } = listLiveVersions(service)[0]!;
  deps.tasks.admit('service', { request: base, owner }, caller);
  // The request cannot ask for a time, so it gets the longest and not the default.
  const timeoutSeconds = deps.getTimeLimits(base.queue).longest?.seconds;
  const { request, payload } = buildOneOff(deps, service, { argv, timeoutSeconds });
  // A user can ask for any number of these tasks, so they may not exceed the owner's share.
  return deps.tasks.submit({ request: { ...request, lease }, payload }, owner, false);
}

/** Returns what the cron scheduler needs from the services. */
export function createScheduledServices(deps: Deps): ScheduledServices {
  const { store, serviceHost } = deps;
  return {
    getAvailability(name, owner) {
      const service = store.services.get(name);
      // A record that could not be read may be repaired. Until then the runs are refused, which
      // shows as a problem.
      if (service === undefined) return store.isUnreadable(name) ? 'available' : 'removed';
      if (service.owner !== owner || service.chart.value === 'removing') return 'removed';
      if (!service.chart.isActive) return 'stopped';
      // A new leader would refuse the run for lack of an agent that is about to register.
      if (!serviceHost.isSettled()) return 'pending';
      if (explainCommandMove(deps, service) !== undefined) return 'pending';
      const isFirst = service.stableVersion === undefined && getDeployment(service).chart.isActive;
      return isFirst ? 'pending' : 'available';
    },
    buildRun(name, owner, command) {
      const service = store.get(name);
      // If the record was unreadable, another user may have taken the name since.
      if (service.owner !== owner)
        throw new MesozooError('NO_SERVICE', `${owner} has no service ${name}`);
      // Without this check the run would get a version whose `beforeDeploy` may not have succeeded.
      if (service.stableVersion === undefined)
        throw new MesozooError(
          'NO_VERSION',
          `the service ${name} has no good version: see "mesozoo service status ${name}"`,
        );
      return buildOneOff(deps, service, command);
    },
  };
}

/** Creates the shared volumes that the task needs. Throws BAD_REQUEST if no task could start. */
function buildOneOff(deps: Deps, service: Service, written: Command): TaskTemplate {
  const version = listLiveVersions(service)[0]!;
  const task = { owner: service.owner, definition: version };
  // The command may be meant to repair a dependency, or to restore a lost volume.
  const obstacle = version.isUnresolved
    ? 'its image has not been fetched: wait for its deployment, or apply it again'
    : (explainCommandMove(deps, service) ??
      findWait(deps, task, ['network', 'link'])?.explain() ??
      provideCommandVolumes(deps, task));
  if (obstacle !== undefined)
    throw new MesozooError('BAD_REQUEST', `no task of ${service.name} can start: ${obstacle}`);
  // If the service's texts may have placeholders, we escape the command, so that it stays literal.
  const toLiteral = (text: string) => (version.settings.interpolation ? formatParts([text]) : text);
  const { request, payload } = buildCommand(deps, service, version, 'run', {
    ...written,
    command: written.command && toLiteral(written.command),
    argv: written.argv?.map(toLiteral),
  });
  const labels = { ...request.labels, [ONE_OFF_LABEL]: 'true' };
  return { request: { ...request, labels }, payload };
}
