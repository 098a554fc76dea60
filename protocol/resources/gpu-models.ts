/**
 * GPU models, and the types that select them (docs/design/scheduling.md#gpus). An agent with
 * several models also counts each as a custom resource, so that the master knows which of them are
 * free.
 */
import type { ResourceRequest, Resources } from './resources.ts';

/** A constraint on this attribute applies to the model of each device. */
export const GPU_ATTRIBUTE = 'gpu';
/** The detected models, separated by commas. Absent if the operator has written `gpu`. */
export const GPU_MODELS_ATTRIBUTE = 'gpu.models';
export const GPU_MODEL_PREFIX = 'gpu-model.';
/** With the prefix, the longest name of a resource. */
const TYPE_LENGTH_MAX = 53;

export function listGpuModels(attributes: Readonly<Record<string, string>>): string[] {
  return attributes[GPU_MODELS_ATTRIBUTE]?.split(',') ?? [];
}

/**
 * Whether each word of the type is a word of the model, ignoring case. A type with a space is a full
 * name, so `NVIDIA GeForce RTX 3090` does not select a 3090 Ti.
 */
export function matchesGpuType(model: string, type: string): boolean {
  if (type.includes(' ')) return model.toLowerCase() === type.toLowerCase();
  const words = splitWords(model);
  return splitWords(type).every((word) => word !== '' && words.includes(word));
}

/** A dot separates nothing, because a MIG profile such as `1g.10gb` is one word. */
function splitWords(text: string): string[] {
  return text.toLowerCase().split(/[^a-z0-9.]+/);
}

/** Returns a type that matches the model, such as `nvidia_a100-sxm4-80gb`. */
export function toGpuType(model: string): string {
  const parts = model.toLowerCase().match(/[a-z0-9.-]+/g) ?? [];
  return parts.join('_');
}

export function toGpuModelResource(model: string): string {
  return GPU_MODEL_PREFIX + toGpuType(model).slice(-TYPE_LENGTH_MAX);
}

export function listGpuModelResources(resources: Resources | ResourceRequest): string[] {
  return Object.keys(resources).filter((name) => name.startsWith(GPU_MODEL_PREFIX));
}

/** Counts the GPUs of the accepted models in `resources`, which belong to an agent with `models`. */
export function countGpusOfModels(
  resources: Resources,
  models: readonly string[],
  accepts: (model: string) => boolean,
): number {
  if (models.every(accepts)) return resources.gpus;
  const count = models
    .filter(accepts)
    .reduce((sum, model) => sum + Number(resources[toGpuModelResource(model)] ?? 0), 0);
  return Math.min(count, resources.gpus);
}
