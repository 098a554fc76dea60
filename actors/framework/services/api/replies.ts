/** What the handlers of `mz.service.*` answer. */

import type { Caller } from '#actors/shared/auth/caller.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { ServiceChangeReply } from '#protocol/services/service-views.ts';
import { explainShortage } from '../admission/capacity.ts';
import { getDeployment, getTargetVersion, getVersion, type Service } from '../model/records.ts';
import { listNotes } from '../status/notes.ts';
import { toDeploymentView, toImageCheck } from '../status/views.ts';
import type { Deps } from '../store/deps.ts';

export function toReply(
  deps: Deps,
  service: Service,
  changed: boolean,
  caller: Caller,
  deployment = getDeployment(service),
): ServiceChangeReply {
  const { name, owner, count } = service;
  // Agents may still join, so a service that replaces no instance is accepted, and waits.
  // A new leader gives no warning until it is settled: its agents are still registering.
  const warning =
    deployment.chart.isActive && deps.serviceHost.isSettled()
      ? explainShortage(deps, { definition: getTargetVersion(service), owner, count })
      : undefined;
  const notes = listNotes(deps, service, getVersion(service, deployment.version));
  return {
    name,
    changed,
    deployment: toDeploymentView(service, deployment, caller),
    warning,
    notes,
    imageCheck: toImageCheck(service),
  };
}

export function createNoVersionError(name: string, missing: string): MesozooError {
  return new MesozooError(
    'NO_VERSION',
    `the service ${name} has no ${missing}: "mesozoo service history ${name}" lists what is retained`,
  );
}
