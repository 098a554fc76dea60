/** How a gang becomes one MPI world, and what keeps other gangs from running as worlds of one. */

/**
 * Ports per node for the step server. Several are needed, because an outgoing connection may occupy
 * an allocated port.
 */
export const STEP_PORTS = 4;
/** The secret with which the ranks' srun processes authenticate each other. The master seals it. */
export const GANG_SECRET_VARIABLE = 'MESOZOO_GANG_SECRET';
/** The path of the agent's own srun. The agent sets it for a task that has the variable above. */
export const SRUN_VARIABLE = 'MESOZOO_SRUN';

/** The variables that make a process a rank of one particular world. */
export const PMI_VARIABLES =
  /^(PMI_(FD|RANK|SIZE|JOBID)|PMIX_(NAMESPACE|RANK|HOSTNAME|SERVER_URI\d*|SECURITY_MODE|GDS_MODULE|BFROP_BUFFER_TYPE))$/;

/**
 * MPICH 5 raises an error if it finds the variables of both PMI and PMIx, unless one is chosen. A user's
 * MPIR_CVAR_PMI_VERSION overrides this alias.
 */
export const MPICH_VARIABLES = { MPICH_PMI_VERSION: '1' };

export const MPI_ADVICE = 'submit this gang with --mpi or --no-mpi (gang.mpi: true or false)';
/**
 * These make MPI_Init fail in a gang that has no PMI server. An mpirun inside a rank is not
 * affected, because its own variables take precedence.
 */
export const MPI_GUARD_VARIABLES = {
  // MPICH and Intel MPI print this as the host that they cannot find.
  PMI_PORT: 'the PMI server; submit this gang with --mpi or --no-mpi:0',
  // Open MPI 4 prints this as the file that it cannot open.
  OMPI_MCA_ess_singleton_server: `file:${MPI_ADVICE}`,
  // Open MPI 5 refuses a namespace without PMIX_RANK.
  PMIX_NAMESPACE: MPI_ADVICE,
  ...MPICH_VARIABLES,
};

/** The exit code with which Open MPI 5 fails at the guard. It prints none of the variables. */
export const OPEN_MPI_GUARD_EXIT_CODE = 14;

interface GangFields {
  readonly gang?:
    | { ranks: number; mpi?: boolean | undefined; endsWithFirst?: boolean | undefined }
    | undefined;
  readonly keepsReport?: boolean | undefined;
}

/**
 * Whether a gang neither asks for MPI nor declines it. A Slurm job, which has `endsWithFirst` and
 * `keepsReport`, is exempt: only rank 0 runs its script, and srun serves MPI there.
 */
export function needsMpiGuard({ gang, keepsReport }: GangFields): boolean {
  if (gang === undefined || gang.ranks === 1) return false;
  return gang.mpi === undefined && !(gang.endsWithFirst && keepsReport);
}

/** Returns the command of every rank: srun, which runs `argv` as one step of all ranks. */
export function buildMpiArgv(argv: readonly string[]): string[] {
  return ['/bin/sh', '-c', `exec "$${SRUN_VARIABLE}" --run-gang -- "$@"`, 'mesozoo', ...argv];
}
