/** The GPUs of a host, and their assignment to an attempt. */
import type { LaunchSpec } from '../../ports/processes.ts';
import type { Capability } from './capabilities.ts';

export interface Gpu {
  /** The id for CUDA and Docker: the UUID, or the index if `nvidia-smi` reported none. */
  readonly id: string;
  /** Identifies the GPU after a restart at which `nvidia-smi` fails. */
  readonly index: number;
  /** For a MIG instance: the UUID of its GPU. */
  readonly parentId?: string | undefined;
  /** `/dev/nvidia0`; undefined where none was found. */
  readonly deviceNode?: string | undefined;
}

/** The host's GPUs as one attempt sees them. */
export interface AssignedGpus {
  /** Assigned exclusively to the attempt until it ends. */
  readonly assigned: readonly Gpu[];
  /** The device nodes of all other GPUs. Access to them is denied where possible. */
  readonly closedNodes: readonly string[];
  /**
   * The nodes that every GPU user needs (`/dev/nvidiactl`, `/dev/nvidia-uvm`). Empty without an
   * assigned GPU.
   */
  readonly sharedNodes: readonly string[];
}

export interface HostGpus {
  /** The GPUs that this agent allocates. */
  readonly own: readonly Gpu[];
  /** Includes those of other agents on the host. */
  readonly all: readonly Gpu[];
  readonly sharedNodes: readonly string[];
}

export function assignGpus({ all, sharedNodes }: HostGpus, assigned: readonly Gpu[]): AssignedGpus {
  return {
    assigned,
    closedNodes: getDeviceNodes(all.filter((gpu) => !assigned.includes(gpu))),
    sharedNodes: assigned.length === 0 ? [] : sharedNodes,
  };
}

/** Also applies to an attempt without GPUs, which would otherwise see all of them. */
export function withGpus(spec: LaunchSpec, gpus: AssignedGpus | undefined): LaunchSpec {
  if (gpus === undefined) return spec;
  const ids = gpus.assigned.map(({ id }) => id).join(',');
  return {
    ...spec,
    env: { ...spec.env, CUDA_VISIBLE_DEVICES: ids, NVIDIA_VISIBLE_DEVICES: ids || 'void' },
    devices: {
      closed: gpus.closedNodes,
      given: [...getDeviceNodes(gpus.assigned), ...gpus.sharedNodes],
    },
  };
}

/** Withdraws `limits.devices` if a GPU has no known device node, because any task can open that GPU. */
export function requireDeviceNodes(capability: Capability, gpus: HostGpus | undefined): Capability {
  const open = gpus?.all.find(({ deviceNode }) => deviceNode === undefined);
  if (capability.name !== 'limits.devices' || capability.missing || !open) return capability;
  const missing = `no device node is known for the GPU ${open.id}: check --nvidia-smi and --gpu-devices`;
  return { ...capability, missing };
}

function getDeviceNodes(gpus: readonly Gpu[]): string[] {
  return gpus.flatMap(({ deviceNode }) => deviceNode ?? []);
}
