import { isFeatureEnabled } from '#protocol/core/cluster-version.ts';
import { MPI_GUARD_VARIABLES, STEP_PORTS } from '#protocol/tasks/spec/mpi.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';

/**
 * `request` already has its environment and working directory. It stays as it is if the cluster
 * supports `gang.mpi` or does not answer, or if the master must refuse it anyway.
 */
export async function toSupportedGang(
  { call, cluster }: Connection,
  request: SubmitInput,
): Promise<SubmitInput> {
  if (request.gang?.mpi === undefined) return request;
  // These modules are loaded lazily, because they would slow down every other `submit`.
  const { orUndefined } = await import('../../core/cluster-status.ts');
  const state = await orUndefined(call('cluster.state', {}));
  if (state === undefined) return request;
  const { clusterVersion } = state;
  const { mpi, ...gang } = request.gang;
  // Only a master of 1.0, which reports no cluster version, refuses `mpi: false`.
  if (!mpi) return clusterVersion === undefined ? { ...request, gang } : request;
  if (clusterVersion && isFeatureEnabled('serviceFields', clusterVersion)) return request;
  const { command, argv: words = ['/bin/sh', '-c', command!], resources, ...rest } = request;
  if (rest.image !== undefined || rest.sandbox || rest.keepsReport || resources?.ports)
    return request;
  const { buildStepLaunch, omitSlurmVariables } = await import('./mpi-gang.ts');
  const { readLimits } = await import('../resource-limits.ts');
  const launch = buildStepLaunch(gang.ranks, {
    name: request.name,
    cluster,
    submitDirectory: request.cwd ?? '',
    words,
    limits: readLimits(undefined),
  });
  return {
    ...rest,
    ...launch,
    // The srun of 1.0 has no PMIx. It passes these on, so Open MPI fails instead of running alone.
    sealedEnv: { ...MPI_GUARD_VARIABLES, ...omitSlurmVariables(request.sealedEnv ?? {}) },
    files: [...(request.files ?? []), ...launch.files!],
    resources: { ...resources, ports: STEP_PORTS },
    gang: { ...gang, endsWithFirst: true },
  };
}
