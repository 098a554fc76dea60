/**
 * Times an MPICH allreduce of four ranks on two nodes, from the call of srun to the printed sum and
 * to srun's exit, on mesozoo and on Debian's Slurm. The two take turns in each round.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { commandsDirectory } from '#cli/slurm/command.ts';
import { startCluster } from '#tests/cluster/harness.ts';
import { requirePrerequisites } from '#tests/prerequisites/install.ts';
import { startRealSlurm } from '#tests/support/slurm/real-slurm.ts';
import { ALLREDUCE_SOURCE } from '#tests/workloads/mpi/libraries.ts';
import { median } from '../load/histogram.ts';
import { readOptions } from '../options.ts';
import { printFigures } from '../report.ts';

/** Lets the previous job be cleaned up, so that each job finds idle nodes. */
const SETTLE_MS = 1_000;
const options = readOptions({
  rounds: { type: 'string', default: '9' },
  json: { type: 'boolean', default: false },
});
if (!/^[1-9]\d*$/.test(options.rounds)) throw new Error('--rounds must be a positive integer');

async function timeJob(cwd: string, env: NodeJS.ProcessEnv) {
  await pause(SETTLE_MS);
  const startMs = performance.now();
  const srun = spawn('srun', ['--mpi=pmi2', '-N2', '-n4', './allreduce'], {
    cwd,
    env,
    stdio: ['ignore', 'pipe', 'inherit'],
    timeout: 60_000,
  });
  let [output, result] = ['', 0];
  srun.stdout.on('data', (bytes: Buffer) => {
    output += bytes.toString();
    result = performance.now() - startMs;
  });
  const [code] = await once(srun, 'close');
  if (code !== 0 || output !== '4 ranks, sum 10\n')
    throw new Error(`srun exited with ${code}, and printed: ${output}`);
  return { result, exit: performance.now() - startMs };
}

await requirePrerequisites('MPICH');
const directory = mkdtempSync(join(tmpdir(), 'mesozoo-mpi-'));
const running: { stop(): Promise<unknown> }[] = [];
try {
  execFileSync('mpicc.mpich', [ALLREDUCE_SOURCE, '-o', join(directory, 'allreduce')]);
  const slurm = await startRealSlurm(directory, { nodes: ['CPUs=2', 'CPUs=2'] });
  running.push(slurm);
  const cluster = await startCluster({ agents: 2, env: { MESOZOO_CPUS: '2' } });
  running.push(cluster);
  const env = {
    PATH: `${commandsDirectory}:/usr/bin:/bin`,
    HOME: directory,
    MESOZOO_NATS: cluster.natsUrl,
  };
  const rounds: Record<'ours' | 'slurm', Awaited<ReturnType<typeof timeJob>>>[] = [];
  while (rounds.length < Number(options.rounds))
    rounds.push({
      ours: await timeJob(directory, env),
      slurm: await timeJob(directory, slurm.env),
    });
  const figures = (['result', 'exit'] as const).map((event) => {
    const Slurm = rounds.map((round) => round.slurm[event]);
    const values = rounds.map((round) => round.ours[event]);
    return {
      what: `srun to ${event}`,
      unit: 'ms',
      values,
      peers: { Slurm },
      goal: { atMost: median(Slurm) },
    };
  });
  printFigures(figures, options.json);
} finally {
  await Promise.all(running.map((each) => each.stop()));
  rmSync(directory, { recursive: true, force: true });
}
