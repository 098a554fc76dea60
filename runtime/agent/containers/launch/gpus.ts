/** Asks the engine for a task's GPUs, so that it adds the driver's libraries to the container. */
import type { LaunchSpec } from '#actors/ports/processes.ts';
import { MesozooError } from '#protocol/core/errors.ts';

export const GPU_REMEDY =
  "a container with GPUs needs the NVIDIA Container Toolkit on its host: install it, run 'nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml', and restart the engine";
/** An earlier Podman ignores every request for devices. */
const PODMAN_MIN = '5.4';

export interface DeviceRequest {
  readonly Driver?: 'cdi';
  readonly DeviceIDs: readonly string[];
  readonly Capabilities?: readonly (readonly string[])[];
}

/**
 * Resolves with undefined if the task has no GPUs. An engine does not report whether it has the
 * toolkit's hook, but refuses to start a container whose request it cannot serve. Rejects with
 * LAUNCH_FAILED.
 */
export async function buildGpuRequest(
  listCdiDevices: () => Promise<readonly string[]>,
  { isPodman, version }: { readonly isPodman: boolean; readonly version: string },
  { devices, env }: Pick<LaunchSpec, 'devices' | 'env'>,
): Promise<DeviceRequest | undefined> {
  const allocated = devices && env.NVIDIA_VISIBLE_DEVICES;
  if (!allocated || allocated === 'void') return undefined;
  const ids = allocated.split(',');
  const cdiRequest = { Driver: 'cdi', DeviceIDs: ids.map((id) => `nvidia.com/gpu=${id}`) } as const;
  const listed = new Set(await listCdiDevices());
  if (cdiRequest.DeviceIDs.every((name) => listed.has(name))) return cdiRequest;
  // GPUs that the operator has only declared have numbers and no nodes, and need not be NVIDIA's.
  if (devices.given.length === 0 && /^\d/.test(allocated)) return undefined;
  if (!isPodman) return { DeviceIDs: ids, Capabilities: [['gpu']] };
  if (version.localeCompare(PODMAN_MIN, 'en', { numeric: true }) >= 0) return cdiRequest;
  throw new MesozooError(
    'LAUNCH_FAILED',
    `Podman ${version} cannot give a container its GPUs: use Podman ${PODMAN_MIN} or later, or Docker, with the NVIDIA Container Toolkit`,
  );
}
