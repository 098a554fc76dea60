/**
 * The fields of a service or task that an earlier release lacks. After a rollback it would ignore
 * them, and so run a singleton twice or skip a migration. They are refused until the upgrade
 * is finalized.
 */

import { AUTO } from '../core/auto.ts';
import { isFeatureEnabled, refuseFeature } from '../core/cluster-version.ts';
import { limits } from '../core/limits.ts';
import { arePathsDisjoint, VOLUME_NAME_LENGTH_MAX_V1_1 } from '../resources/volumes.ts';
import type { TaskChanges, TaskRequest } from '../tasks/task-request.ts';
import { listVolumes } from './application/volumes.ts';
import type { ServiceSpec } from './service-spec.ts';

/** A path leads through lists. None of these fields has a default, other than `auto`. */
const TASK_FIELDS = [
  'healthCheck.http.headers',
  'killSignal',
  'readinessCheck.consecutiveFailures',
  'readinessCheck.http.headers',
];
const RETRY_FIELDS = [
  'retry.backoffFactor',
  'retry.maxDelaySeconds',
  'retry.nonRetryableExitCodes',
];
const SERVICE_FIELDS = [
  ...TASK_FIELDS,
  'beforeDeploy',
  'dependsOn',
  'files.template',
  'interpolate',
  'ports',
  'singleton',
  'traefik.priority',
  'traefik.scheme',
  'traefik.serversTransport',
  'traefik.sticky',
  'traefik.tls',
];
const APPLICATION_FIELDS = [
  'application',
  'dependsOn.condition',
  'imageHealthCheck',
  'maxRestarts',
  'restart',
  'runAs',
  'volumes.readOnly',
  'volumes.scope',
];

/** Throws NOT_FINALIZED, with the field's name, if the spec has a field that the cluster lacks. */
export function requireSupportedFields(spec: ServiceSpec, clusterVersion: string): void {
  const applicationField =
    !isFeatureEnabled('applications', clusterVersion) &&
    (findField(spec, APPLICATION_FIELDS) ?? findLongVolumeName(spec) ?? findNestedVolume(spec));
  if (applicationField) throw refuseFeature('applications', clusterVersion, applicationField);
  if (isFeatureEnabled('serviceFields', clusterVersion)) return;
  // Release 1.0 never starts a second instance beside one with a volume, so it would wait forever.
  const overlap = (['maxSurge', 'canary'] as const).find(
    (name) => spec.volumes?.length && spec.update[name] !== AUTO && spec.update[name] > 0,
  );
  const field = findField(spec, SERVICE_FIELDS) ?? (overlap && `update.${overlap}`);
  refuseField(field, clusterVersion);
}

/** Like `requireSupportedFields`, for a task. */
export function requireSupportedTaskFields(
  request: TaskRequest | TaskChanges,
  clusterVersion: string,
): void {
  if (findField(request, ['revocable']) && !isFeatureEnabled('lending', clusterVersion))
    throw refuseFeature('lending', clusterVersion, 'revocable');
  if (
    findField(request, ['unreachableSeconds']) &&
    !isFeatureEnabled('unreachableWait', clusterVersion)
  )
    throw refuseFeature('unreachableWait', clusterVersion, 'unreachableSeconds');
  if (!isFeatureEnabled('applications', clusterVersion) && findField(request, ['volumes.readOnly']))
    throw refuseFeature('applications', clusterVersion, 'volumes.readOnly');
  const retryField =
    !isFeatureEnabled('retryPolicy', clusterVersion) && findField(request, RETRY_FIELDS);
  if (retryField) throw refuseFeature('retryPolicy', clusterVersion, retryField);
  if (isFeatureEnabled('serviceFields', clusterVersion)) return;
  // Release 1.0 runs each rank alone, which is right for `mpi: false`.
  const mpi = 'gang' in request && request.gang?.mpi ? 'gang.mpi' : undefined;
  refuseField(findField(request, [...TASK_FIELDS, 'dependsOn.only']) ?? mpi, clusterVersion);
}

function findLongVolumeName(spec: ServiceSpec): string | undefined {
  const volumes = listVolumes(spec, limits.instancesPerService - 1) ?? [];
  const index = volumes.findIndex(({ name }) => name.length > VOLUME_NAME_LENGTH_MAX_V1_1);
  return index < 0 ? undefined : `volumes.${index}.name`;
}

function findNestedVolume({ volumes = [] }: ServiceSpec): string | undefined {
  return arePathsDisjoint(volumes.map(({ name, path = name }) => path)) ? undefined : 'volumes';
}

function refuseField(field: string | undefined, clusterVersion: string): void {
  if (field !== undefined) throw refuseFeature('serviceFields', clusterVersion, field);
}

function findField(request: object, paths: readonly string[]): string | undefined {
  return paths.find((path) => isSet(request, path.split('.')));
}

function isSet(value: unknown, [key, ...rest]: readonly string[]): boolean {
  if (key === undefined || value === undefined) return value !== undefined && value !== AUTO;
  return [value].flat().some((one) => isSet((one as Record<string, unknown>)[key], rest));
}
