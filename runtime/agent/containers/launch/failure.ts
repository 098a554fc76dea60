/** Gives the failed launch of a container its reason. */
import type { ContainerSpec } from '#actors/ports/containers.ts';
import type { LaunchFailure, LaunchSpec } from '#actors/ports/processes.ts';

/** Docker's minimum memory limit. */
const MEM_MIB_MIN = 6;

export function toLaunchFailure(
  failure: string,
  { kind }: ContainerSpec,
  { cgroupLimits }: LaunchSpec,
): LaunchFailure {
  const memMiB = cgroupLimits?.memMiBMax ?? MEM_MIB_MIN;
  return kind === 'image' && memMiB < MEM_MIB_MIN
    ? {
        failure: `a container cannot start with ${memMiB} MiB of memory, the minimum is ${MEM_MIB_MIN} MiB: request more with --mem`,
        reason: 'REASON_CONTAINER_LIMITATION_MEMORY',
      }
    : { failure, reason: 'REASON_CONTAINER_LAUNCH_FAILED' };
}
