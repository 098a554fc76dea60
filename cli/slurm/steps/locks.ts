/**
 * Divides a job's CPUs, GPUs and memory among concurrent steps (`srun -n1 work &`), which wait while
 * too few are free. The lock for one of them is an abstract Unix socket (unix(7)): only one process
 * can bind it, and the kernel releases it however that process ends.
 */
import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { listPositions } from '../task-binding.ts';
import { type CurrentJob, deriveToken } from './current-job.ts';
import type { Layout, NodeShare } from './layout.ts';

const PAUSE_MAX_MS = 400;
/** A node's memory is locked in this many equal parts. Shares are rounded down to whole parts. */
const MEMORY_PARTS = 60;

/** A node of a step: its index in the job, and the positions of its GPUs among the job's. */
export interface Placement {
  readonly node: number;
  readonly gpus: readonly number[];
}

/** Returns the placements of a step that neither waits nor makes others wait. */
export function placeOverlapping({ shares, candidates }: Layout): Placement[] {
  return shares.map(({ gpus }, at) => ({ node: candidates[at]!, gpus: listPositions(gpus) }));
}

/**
 * Resolves with one placement for each share of the layout, or with undefined after `timeoutMs`.
 * The resources stay locked until this process exits.
 */
export async function acquireResources(
  job: CurrentJob,
  { shares, candidates, ownsGpus }: Layout,
  timeoutMs = Number.POSITIVE_INFINITY,
): Promise<Placement[] | undefined> {
  const untilMs = performance.now() + timeoutMs;
  for (;;) {
    const placements: Placement[] = [];
    const held: Server[] = [];
    // Prefer nodes whose first CPUs are free, because no other step is likely to run there.
    for (const onlyFirst of [true, false])
      for (const node of candidates) {
        if (placements.some((each) => each.node === node)) continue;
        const share = shares[placements.length]!;
        const locks = await lockShare(
          job,
          node,
          ownsGpus ? share : { ...share, gpus: 0 },
          onlyFirst,
        );
        if (locks === undefined) continue;
        held.push(...locks.all);
        placements.push({ node, gpus: ownsGpus ? locks.gpus : listPositions(share.gpus) });
        if (placements.length === shares.length) return placements;
      }
    // Release everything and retry after a random delay. Two steps that each kept half would
    // deadlock.
    for (const lock of held) lock.close();
    if (performance.now() >= untilMs) return undefined;
    await pause(Math.random() * PAUSE_MAX_MS);
  }
}

/** Locks the whole share, or nothing. */
async function lockShare(job: CurrentJob, node: number, share: NodeShare, onlyFirst: boolean) {
  const cpus = Math.min(share.cpus, job.cpusPerNode);
  const parts = Math.floor((MEMORY_PARTS * (share.memMiB ?? 0)) / (job.memMiBPerNode ?? Infinity));
  const locks = { all: [] as Server[], gpus: [] as number[] };
  for (const [kind, wanted, among] of [
    ['cpu', cpus, onlyFirst ? cpus : job.cpusPerNode],
    ['gpu', share.gpus, job.gpusPerNode],
    ['memory', parts, MEMORY_PARTS],
  ] as const) {
    const positions: number[] = [];
    for (let position = 0; position < among && positions.length < wanted; position++) {
      const lock = await tryLock(job, `${kind} ${node} ${position}`);
      if (lock === undefined) continue;
      locks.all.push(lock);
      positions.push(position);
    }
    if (kind === 'gpu') locks.gpus = positions;
    if (positions.length === wanted) continue;
    for (const lock of locks.all) lock.close();
    return undefined;
  }
  return locks;
}

/** Resolves with undefined if the lock is held. Closing the result releases it. */
export async function tryLock(job: CurrentJob, name: string): Promise<Server | undefined> {
  const lock = createServer((socket) => socket.destroy()).unref();
  try {
    await once(lock.listen(`\0mesozoo-${deriveToken(job, name)}`), 'listening');
    return lock;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error;
    return undefined;
  }
}
