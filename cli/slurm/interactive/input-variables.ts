/** The environment variables that stand for options of srun, salloc and scancel. The command line overrides them. */
import { type Option, readOptions, type Syntax } from '../getopt.ts';
import type { Environment } from '../steps/current-job.ts';

/**
 * Each entry is `option` for a variable that has the option's name in capitals, or
 * `option=VARIABLE,…` for variables of which the first that is set counts. The command's prefix is
 * added to a name unless it starts with SRUN_. `!` marks an option without a value.
 */
const SIZES = `ntasks=NTASKS,NPROCS nodes=NNODES,JOB_NUM_NODES ntasks-per-node cpus-per-gpu gpus gpus-per-node
  mem-per-cpu mem-per-gpu mem=MEM_PER_NODE`;
const STEP = `cpus-per-task=SRUN_CPUS_PER_TASK export=SRUN_EXPORT_ENV,EXPORT_ENV gres=STEP_GRES,GRES gpus-per-task
  gpu-bind ntasks-per-gpu distribution mpi=MPI_TYPE immediate kill-on-bad-exit=KILL_BAD_EXIT wait open-mode
  input=STDINMODE output=STDOUTMODE error=STDERRMODE chdir=REMOTE_CWD,WORKING_DIR prolog epilog task-prolog task-epilog
  bcast container=SRUN_CONTAINER resv-ports cpu-bind mem-bind !exact !exclusive !overcommit !overlap !label=LABELIO
  !unbuffered=UNBUFFEREDIO`;
const JOB = `account bb=BURST_BUFFER clusters constraint core-spec partition qos reservation signal thread-spec
  time=TIMELIMIT wckey hint !no-kill`;
const ALLOCATION = `container cpus-per-gpu gpu-bind gpus gpus-per-node gpus-per-task gres immediate kill-command=KILL_CMD
  mem-per-cpu mem-per-gpu mem=MEM_PER_NODE !bell !exclusive !overcommit`;

/** Returns the options of an srun that creates its own job. Throws BAD_ARGUMENT. */
export function readJobVariables(env: Environment, srun: Syntax): readonly Option[] {
  return readVariables(`${SIZES} ${STEP} ${JOB} job-name dependency`, 'SLURM_', env, srun);
}

/**
 * Returns the options of an srun inside a job. A size that still has the value that the job gave it
 * describes the whole job, and is no request: a step on some of the nodes gets their share. Throws
 * BAD_ARGUMENT.
 */
export function readStepVariables(
  env: Environment,
  jobVariables: Environment,
  srun: Syntax,
): readonly Option[] {
  return [
    ...readVariables(SIZES, 'SLURM_', env, srun, jobVariables),
    ...readVariables(STEP, 'SLURM_', env, srun),
  ];
}

/** Throws BAD_ARGUMENT. */
export function readAllocationVariables(env: Environment, salloc: Syntax): readonly Option[] {
  return readVariables(`${JOB} ${ALLOCATION}`, 'SALLOC_', env, salloc);
}

/** `table` has the notation above. Throws BAD_ARGUMENT. */
export function readVariables(
  table: string,
  prefix: string,
  env: Environment,
  syntax: Syntax,
  skipped: Environment = {},
): readonly Option[] {
  const words = [...table.matchAll(/(!?)([\w-]+)(?:=(\S+))?/g)].flatMap(
    ([, flag, option, names]) => {
      const variable = (names ?? option!.toUpperCase().replaceAll('-', '_'))
        .split(',')
        .map((name) => (name.startsWith('SRUN_') ? name : prefix + name))
        .find((name) => env[name]);
      if (variable === undefined || env[variable] === skipped[variable]) return [];
      if (!flag) return `--${option}=${env[variable]}`;
      return /^(0|no|off)$/i.test(env[variable]!) ? [] : `--${option}`;
    },
  );
  return readOptions(words, syntax).options.all;
}
