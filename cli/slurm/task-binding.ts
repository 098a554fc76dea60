/** `--distribution` and `--gpu-bind`: which node and which GPUs each task of a step gets. */
import type { Reader } from './getopt.ts';

/**
 * How many consecutive tasks a node gets in its turn. The later parts of the value order the CPUs of
 * a node, to which tasks are not bound.
 */
export const distributionSize: Reader<number> = {
  expected: 'block, cyclic or plane=SIZE',
  read(text) {
    const [, kind, size] =
      /^(\*|block|cyclic|plane=([1-9]\d*))(?::(?:\*|block|f?cyclic)){0,2}(?:,(?:no)?pack)?$/.exec(
        text.toLowerCase(),
      ) ?? [];
    if (kind === undefined) return undefined;
    return kind === 'cyclic' ? 1 : Number(size ?? Number.POSITIVE_INFINITY);
  },
};

/** Returns the ranks of the tasks on each node, where node n has `counts[n]` tasks. */
export function dealRanks(counts: readonly number[], size: number): number[][] {
  const ranks = counts.map((): number[] => []);
  const tasks = counts.reduce((sum, each) => sum + each);
  for (let rank = 0; rank < tasks;)
    for (const [node, own] of ranks.entries())
      for (let turn = Math.min(size, counts[node]! - own.length); turn > 0; turn--)
        own.push(rank++);
  return ranks;
}

/** Returns the positions, among the step's `gpus` on a node, for the task with this local id. */
export type GpuBinding = (localId: number, gpus: number) => number[];

export const listPositions = (length: number) => Array.from({ length }, (_, at) => at);

export const gpuBinding: Reader<GpuBinding> = {
  expected: 'none, closest, single:TASKS, per_task:GPUS, map_gpu:0,1 or mask_gpu:0x1,0x2',
  read(text) {
    const [kind, value = ''] = text.replace(/^verbose,/, '').split(/:(.*)/);
    // Agents report no topology, so all GPUs are equally close.
    if (value === '' && (kind === 'none' || kind === 'closest'))
      return (_, gpus) => listPositions(gpus);
    const size = /^[1-9]\d{0,3}$/.test(value) ? Number(value) : undefined;
    if (kind === 'single' && size) return (localId, gpus) => [Math.floor(localId / size) % gpus];
    if (kind === 'per_task' && size)
      return (localId, gpus) =>
        listPositions(Math.min(size, gpus)).map((at) => (localId * size + at) % gpus);
    if (kind !== 'map_gpu' && kind !== 'mask_gpu') return undefined;
    const entries = value.split(',').flatMap((entry) => {
      const [, id, times = 1] = /^((?:0x)?[\da-f]{1,12})(?:\*([1-9]\d{0,2}))?$/i.exec(entry) ?? [];
      return Array<number>(Number(times)).fill(
        kind === 'map_gpu' ? Number(id) : Number.parseInt(id ?? '', 16) || Number.NaN,
      );
    });
    if (entries.some(Number.isNaN)) return undefined;
    return (localId) => {
      const entry = entries[localId % entries.length]!;
      return kind === 'map_gpu' ? [entry] : listPositions(48).filter((at) => (entry / 2 ** at) & 1);
    };
  },
};
