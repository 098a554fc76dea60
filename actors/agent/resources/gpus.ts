/** The GPUs of an agent, device by device. */
import type { LaunchSpec } from '../../ports/processes.ts';

export interface Gpu {
  /** What CUDA and Docker know it by: its UUID, or its number where `nvidia-smi` did not name it. */
  readonly id: string;
  /** Its number, by which it is known again when `nvidia-smi` fails at a later start. */
  readonly index: number;
  /** `/dev/nvidia0`; undefined where none was found. */
  readonly deviceNode?: string | undefined;
}

/** The GPUs of the machine, as one attempt is to see them. */
export interface GivenGpus {
  /** Its own, until it has ended. */
  readonly given: readonly Gpu[];
  /** Device nodes of all the other GPUs, which are closed to it where that can be done. */
  readonly closedNodes: readonly string[];
  /** What everybody needs who uses a GPU: `/dev/nvidiactl`, `/dev/nvidia-uvm`. Empty where it was given none. */
  readonly sharedNodes: readonly string[];
}

export interface MachineGpus {
  /** Those that this agent gives out. */
  readonly own: readonly Gpu[];
  /** Also those of other agents on the machine. */
  readonly all: readonly Gpu[];
  readonly sharedNodes: readonly string[];
}

export function givenOf({ all, sharedNodes }: MachineGpus, given: readonly Gpu[]): GivenGpus {
  return {
    given,
    closedNodes: nodesOf(all.filter((gpu) => !given.includes(gpu))),
    sharedNodes: given.length === 0 ? [] : sharedNodes,
  };
}

/** Also for an attempt that has none: without the variables it would see all. */
export function withGpus(spec: LaunchSpec, gpus: GivenGpus | undefined): LaunchSpec {
  if (gpus === undefined) return spec;
  const ids = gpus.given.map(({ id }) => id).join(',');
  return {
    ...spec,
    env: { ...spec.env, CUDA_VISIBLE_DEVICES: ids, NVIDIA_VISIBLE_DEVICES: ids || 'void' },
    devices: { closed: gpus.closedNodes, given: [...nodesOf(gpus.given), ...gpus.sharedNodes] },
  };
}

function nodesOf(gpus: readonly Gpu[]): string[] {
  return gpus.flatMap(({ deviceNode }) => deviceNode ?? []);
}
