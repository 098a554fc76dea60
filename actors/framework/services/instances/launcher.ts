/** Submits the task of an instance, with its index, volumes and configuration. */

import { resolveAuto } from '#protocol/services/auto-values.ts';
import { getReadinessCheck } from '#protocol/services/spec/image-health-check.ts';
import { isWorker } from '#protocol/services/spec/worker-command.ts';
import { WORKER_LABEL } from '#protocol/tasks/calls/worker-messages.ts';
import { getPlaceId, type Instance, type Service } from '../model/records.ts';
import { resolveLinks } from '../needs/links.ts';
import { listInstanceVolumes, provideVolumes } from '../needs/volumes.ts';
import { toPlaceDemand } from '../placement/demands.ts';
import { toNextTask, toRequest } from '../placement/rules.ts';
import type { Deps } from '../store/deps.ts';
import { buildPayload } from './payload.ts';

/** Returns the task's id. Throws MesozooError if a volume cannot be created or the task is rejected. */
export function submitInstanceTask(deps: Deps, service: Service, instance: Instance): string {
  const { name, owner } = service;
  const task = toNextTask(service, instance);
  const { index, definition: version } = task;
  provideVolumes(deps, listInstanceVolumes(deps, version, owner, index), owner, () =>
    deps.serviceHost.places.prepareVolumes(
      getPlaceId(service, instance),
      toPlaceDemand(deps, task),
    ),
  );
  const base = toRequest(deps, task);
  const workerLabel = isWorker(base) ? { [WORKER_LABEL]: 'true' } : undefined;
  const request = {
    ...base,
    env: { ...base.env, MESOZOO_SERVICE: name, MESOZOO_INSTANCE: String(index) },
    labels: { ...base.labels, ...workerLabel, service: name, instance: String(index) },
    ...(workerLabel && { keepsReport: true }),
    healthCheck: resolveAuto(version).healthCheck,
    readinessCheck: getReadinessCheck(version),
  };
  const taskId = deps.tasks.submit({ request, payload: buildPayload(deps, version, index) }, owner);
  instance.links = resolveLinks(deps.store, version);
  return taskId;
}
