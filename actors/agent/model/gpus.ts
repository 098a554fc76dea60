/**
 * The GPUs of a host, and their assignment to an attempt. With MIG (Multi-Instance GPU), one card
 * is split into instances, each of which counts as a GPU here.
 */

import {
  GPU_ATTRIBUTE,
  GPU_MODELS_ATTRIBUTE,
  listGpuModelResources,
  toGpuModelResource,
} from '#protocol/resources/gpu-models.ts';
import { getAmount, NOTHING, type Resources } from '#protocol/resources/resources.ts';
import type { LaunchSpec } from '../../ports/processes.ts';
import type { Capability } from './capabilities.ts';

/** A value of Docker's `--device` that may include a GPU. */
const GPU_PATH = /nvidia|^\/dev\/?(:|$)/;

export interface Gpu {
  /** The UUID, or the index if `nvidia-smi` reported none. */
  readonly id: string;
  /** The index in `nvidia-smi` when the GPU was found. A MIG instance has that of its parent. */
  readonly index: number;
  /** `/dev/nvidia0`; undefined where none was found. */
  readonly deviceNode?: string | undefined;
  /** `NVIDIA A100-SXM4-80GB`, or a MIG instance's profile: `1g.10gb`. */
  readonly model?: string | undefined;
  /** For a MIG instance: the UUID of its GPU, whose `deviceNode` it shares. */
  readonly parentId?: string | undefined;
  /** For a MIG instance: its nodes in `/dev/nvidia-caps`. Empty if they were not found. */
  readonly capabilityNodes?: readonly string[];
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
  /** The numbers that CUDA gives them in a plain process. Undefined if they are not certain. */
  readonly cudaNumbers?: readonly number[] | undefined;
}

export interface HostGpus {
  /** The GPUs that this agent allocates. */
  readonly own: readonly Gpu[];
  /** Includes those of other agents on the host. */
  readonly all: readonly Gpu[];
  readonly sharedNodes: readonly string[];
  /** The nodes of GPUs that are not in `all`: lost ones, and those in MIG mode without instances. */
  readonly unusableNodes?: readonly string[];
  /** Whether any GPU is in MIG mode, which changes what CUDA counts. */
  readonly hasMig?: boolean;
  /** Whether a cgroup denies `closedNodes` to plain processes. */
  readonly closesNodes?: boolean;
}

/** Counts some of an agent's `own` GPUs, and also each model if the agent has several. */
export function toGpuResources(some: readonly Gpu[], own: readonly Gpu[]): Resources {
  const isMixed = new Set(own.map(getModel)).size > 1;
  const byModel = Map.groupBy(isMixed ? some : [], getModelResource);
  const counts = Array.from(byModel, ([name, { length }]) => [name, length]);
  return { ...NOTHING, gpus: some.length, ...Object.fromEntries(counts) };
}

/** Publishes the models, unless the operator has `written` the attribute `gpu`. */
export function toGpuAttributes(
  own: readonly Gpu[],
  written: Readonly<Record<string, string>> = {},
): Record<string, string> {
  if (GPU_ATTRIBUTE in written || own.every(({ model }) => model === undefined)) return {};
  return { [GPU_MODELS_ATTRIBUTE]: [...new Set(own.map(getModel))].join() };
}

/** Returns the GPUs for a request in the order of `free`; undefined if too few of a model are free. */
export function chooseGpus(free: readonly Gpu[], requested: Resources): Gpu[] | undefined {
  const count = Math.floor(requested.gpus);
  if (count === 0) return [];
  const required: Gpu[] = [];
  for (const name of listGpuModelResources(requested)) {
    const matching = free.filter((gpu) => getModelResource(gpu) === name);
    if (matching.length < getAmount(requested, name)) return undefined;
    required.push(...matching.slice(0, getAmount(requested, name)));
  }
  const chosen = [...new Set([...required, ...free])].slice(0, count);
  return chosen.length < count ? undefined : free.filter((gpu) => chosen.includes(gpu));
}

/** Only a GPU without a UUID is identified by its index, because indices shift when one is lost. */
export function isSameGpu(one: Gpu, other: Gpu): boolean {
  return hasUuid(one) && hasUuid(other) ? one.id === other.id : one.index === other.index;
}

/** `listedIds` are the working GPUs in the order of the last answer of `nvidia-smi`. */
export function assignGpus(
  host: HostGpus,
  assigned: readonly Gpu[],
  listedIds: readonly string[] = host.all.map(({ id }) => id),
): AssignedGpus {
  const { all, sharedNodes, unusableNodes = [] } = host;
  const given = getDeviceNodes(assigned);
  const closedNodes = [...getDeviceNodes(all), ...unusableNodes].filter(
    (node) => !given.includes(node),
  );
  if (assigned.length === 0) return { assigned, closedNodes, sharedNodes: [] };
  // CUDA counts from 0 the GPUs that a process can open.
  if (host.closesNodes && closedNodes.length > 0) {
    const areOthersClosed = all.every(({ deviceNode }) => deviceNode !== undefined);
    return {
      assigned,
      closedNodes,
      sharedNodes,
      ...(areOthersClosed && { cudaNumbers: [...assigned.keys()] }),
    };
  }
  // The process can open all GPUs, so CUDA's numbers are the indices of nvidia-smi. But when a GPU
  // is lost, those behind it move up, and an old index could name another task's device. We then
  // give no numbers, and the task gets UUIDs.
  const areIndicesValid =
    !host.hasMig && assigned.every(({ id, index }) => listedIds[index] === id);
  return {
    assigned,
    closedNodes,
    sharedNodes,
    ...(areIndicesValid && { cudaNumbers: assigned.map(({ index }) => index) }),
  };
}

/**
 * Also applies to an attempt without GPUs, which would otherwise see all of them. `spec` must already
 * have its container.
 */
export function withGpus(spec: LaunchSpec, gpus: AssignedGpus | undefined): LaunchSpec {
  // The host has no GPUs, so there is nothing to hide.
  if (gpus === undefined) return spec;
  const ids = gpus.assigned.map(getDeviceName).join(',');
  return {
    ...spec,
    env: {
      ...spec.env,
      CUDA_VISIBLE_DEVICES: findCudaNumbers(spec, gpus)?.join(',') ?? ids,
      NVIDIA_VISIBLE_DEVICES: ids || 'void',
      ...(ids !== '' && {
        // By default CUDA puts the fastest GPU first, unlike nvidia-smi.
        CUDA_DEVICE_ORDER: 'PCI_BUS_ID',
        MESOZOO_GPU_INDICES: gpus.assigned.map((gpu) => (gpu.parentId ? gpu.id : gpu.index)).join(),
      }),
    },
    devices: {
      closed: gpus.closedNodes,
      given: [...getDeviceNodes(gpus.assigned), ...gpus.sharedNodes],
    },
  };
}

/** CUDA and NVIDIA's container runtime know a UUID only by its prefix, which a Jetson's lacks. */
function getDeviceName({ id, index }: Gpu): string {
  return /^(GPU|MIG)-/.test(id) ? id : String(index);
}

/** Launchers such as DeepSpeed accept only numbers. Returns undefined if only UUIDs are safe. */
function findCudaNumbers(
  { container }: LaunchSpec,
  { assigned, cudaNumbers }: AssignedGpus,
): readonly number[] | undefined {
  if (assigned.some(({ parentId }) => parentId !== undefined)) return undefined;
  if (container === undefined) return cudaNumbers;
  const maySeeOthers =
    container.kind === 'image' &&
    (container.privileged ||
      container.parameters.some(({ key, value }) => key === 'device' && GPU_PATH.test(value)));
  return maySeeOthers ? undefined : [...assigned.keys()];
}

/** Withdraws `limits.devices` if a GPU has no known device node, because any task can open that GPU. */
export function requireDeviceNodes(capability: Capability, gpus: HostGpus | undefined): Capability {
  const open = gpus?.all.find((gpu) => !gpu.deviceNode || gpu.capabilityNodes?.length === 0);
  if (capability.name !== 'limits.devices' || capability.missing || !open) return capability;
  const missing = `no device node is known for the GPU ${open.id}: check --nvidia-smi and --gpu-devices`;
  return { ...capability, missing };
}

function getDeviceNodes(gpus: readonly Gpu[]): string[] {
  const nodes = gpus.flatMap(({ deviceNode, capabilityNodes = [] }) => [
    deviceNode,
    ...capabilityNodes,
  ]);
  return [...new Set(nodes)].filter((node) => node !== undefined);
}

function hasUuid({ id, index }: Gpu): boolean {
  return id !== String(index);
}

function getModel({ model = 'unknown' }: Gpu): string {
  return model;
}

function getModelResource(gpu: Gpu): string {
  return toGpuModelResource(getModel(gpu));
}
