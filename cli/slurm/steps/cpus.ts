/**
 * Divides a job's CPUs among concurrent steps (`srun -n1 work &`), which wait while none is free.
 * The lock for a CPU is an abstract Unix socket (unix(7)): only one process can bind it, and the
 * kernel releases it however that process ends.
 */
import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { type CurrentJob, deriveToken } from './current-job.ts';
import type { Layout } from './layout.ts';

const PAUSE_MAX_MS = 400;

/**
 * Resolves with one node for each entry of the layout's `counts`. The CPUs stay locked until this
 * process exits.
 */
export async function acquireCpus(
  job: CurrentJob,
  { counts, candidates, cpusPerTask }: Layout,
): Promise<number[]> {
  for (;;) {
    const nodes: number[] = [];
    const held: Server[] = [];
    // Prefer nodes whose first CPUs are free, because no other step is likely to run there.
    for (const onlyFirst of [true, false])
      for (const node of candidates.filter((each) => !nodes.includes(each))) {
        const cpus = Math.min(counts[nodes.length]! * cpusPerTask, job.cpusPerNode);
        const locks = await lockCpus(job, node, cpus, onlyFirst ? cpus : job.cpusPerNode);
        held.push(...locks);
        if (locks.length > 0 && nodes.push(node) === counts.length) return nodes;
      }
    // Release everything and retry after a random delay. Two steps that each kept half would
    // deadlock.
    for (const lock of held) lock.close();
    await pause(Math.random() * PAUSE_MAX_MS);
  }
}

/** Locks `cpus` of the node's first `among` CPUs, or none. */
async function lockCpus(
  job: CurrentJob,
  node: number,
  cpus: number,
  among: number,
): Promise<Server[]> {
  const held: Server[] = [];
  for (let cpu = 0; cpu < among; cpu++) {
    const lock = createServer((socket) => socket.destroy()).unref();
    try {
      await once(lock.listen(`\0mesozoo-${deriveToken(job, `cpu ${node} ${cpu}`)}`), 'listening');
      if (held.push(lock) === cpus) return held;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error;
    }
  }
  for (const lock of held) lock.close();
  return [];
}
