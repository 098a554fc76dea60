/**
 * A gang with `mpi`: each rank turns itself into a node of a Slurm job with one step, so that srun
 * serves PMI and PMIx. A rank thereby keeps its own resources and MESOZOO_* variables.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { GANG_SECRET_VARIABLE } from '#protocol/tasks/spec/mpi.ts';
import { failUsage } from '../command.ts';
import { Options } from '../getopt.ts';
import { buildLaunchFields, type JobStart } from '../prologue.ts';
import { readOwnLimits } from '../resource-limits.ts';

/** Replaces this process with the job's prologue. Throws the system's error. */
export function runGang(
  { [GANG_SECRET_VARIABLE]: secret, ...env }: Readonly<Record<string, string | undefined>>,
  words: readonly string[],
): never {
  if (secret === undefined) return failUsage('--run-gang is internal; use mesozoo submit --mpi');
  const { argv, files } = buildStepLaunch(Number(env.MESOZOO_RANKS), {
    name: env.MESOZOO_TASK_ID!,
    cluster: env.MESOZOO_CLUSTER,
    submitDirectory: env.PWD ?? '',
    words,
    limits: readOwnLimits(env),
    secret,
  });
  for (const { path, data } of files!) {
    const target = join(env.MESOZOO_SANDBOX!, path);
    mkdirSync(dirname(target), { recursive: true, mode: 0o700 });
    writeFileSync(target, data!, { mode: 0o600 });
  }
  return process.execve!(argv![0]!, argv, omitSlurmVariables(env));
}

/** Returns the fields of a job whose one step runs `words` once on each of `ranks` nodes. */
function buildStepLaunch(
  ranks: number,
  job: Pick<JobStart, 'name' | 'cluster' | 'submitDirectory' | 'words' | 'limits' | 'secret'>,
): ReturnType<typeof buildLaunchFields> {
  return buildLaunchFields({
    ...job,
    kind: 'step',
    options: new Options([]),
    // The step has nothing to divide: its one task on a node gets all that the rank has.
    allocation: { nodes: ranks, tasks: ranks, resources: { cpus: 1, gpus: 0 }, constraints: [] },
    words: ['srun', '--mpi=pmi2', '--input=0', '--', ...job.words],
    needsBash: false,
  });
}

/** The variables of a surrounding job would be options to srun. */
function omitSlurmVariables<Value>(env: Record<string, Value>): Record<string, Value> {
  return Object.fromEntries(Object.entries(env).filter(([name]) => !/^(SLURM|SRUN)_/.test(name)));
}
