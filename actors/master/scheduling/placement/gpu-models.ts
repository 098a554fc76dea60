/**
 * Chooses the models of a request's GPUs on an agent that has several
 * (docs/design/scheduling.md#gpus).
 */
import {
  listGpuModelResources,
  listGpuModels,
  toGpuModelResource,
} from '#protocol/resources/gpu-models.ts';
import { getAmount, type ResourceRequest, type Resources } from '#protocol/resources/resources.ts';
import type { OpenAgent } from '../ledger/ledger.ts';
import type { Constraints } from './constraints.ts';

/**
 * Adds the models that the constraints require, taken from the first of `sources` that has them. The
 * result fits only where enough of those are free. Returns `request` itself if any model will do.
 */
export function requireGpuModels(
  request: ResourceRequest,
  agent: OpenAgent,
  constraints: Constraints,
  sources: readonly Resources[],
): ResourceRequest {
  if (request.gpus === 0 || listGpuModelResources(request).length > 0) return request;
  const models = listGpuModels(agent.attributes);
  if (models.length < 2) return request;
  const names = models.filter((one) => constraints.allowModel(agent, one)).map(toGpuModelResource);
  if (names.length === 0 || names.length === models.length) return request;
  const { amounts, missing } = divideGpus(request.gpus, names, [...sources, agent.total]);
  if (missing > 0) amounts[names[0]!] = (amounts[names[0]!] ?? 0) + missing;
  return { ...request, ...amounts };
}

/** Adds models to an allocation that requires none. Returns `taken` itself if there is no choice. */
export function pickGpuModels(taken: Resources, sources: readonly Resources[]): Resources {
  if (taken.gpus === 0 || listGpuModelResources(taken).length > 0) return taken;
  const names = listGpuModelResources(sources.at(-1)!);
  if (names.length === 0) return taken;
  return { ...taken, ...divideGpus(taken.gpus, names, sources).amounts };
}

/**
 * Each source must contain the one before it. The most plentiful model goes first, which gives a task
 * equal GPUs where possible, and spares the rare ones.
 */
function divideGpus(count: number, names: readonly string[], sources: readonly Resources[]) {
  const amounts: Record<string, number> = {};
  let missing = count;
  for (const source of sources)
    for (const name of names.toSorted((a, b) => getAmount(source, b) - getAmount(source, a))) {
      const before = amounts[name] ?? 0;
      const more = Math.min(missing, Math.floor(getAmount(source, name)) - before);
      if (more <= 0) continue;
      amounts[name] = before + more;
      missing -= more;
    }
  return { amounts, missing };
}
