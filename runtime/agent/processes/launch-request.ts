/**
 * Translates a LaunchSpec into the request that the wrapper executes: command, directory, umask,
 * user, limits and environment.
 */

import { dirname, join } from 'node:path';
import type { LaunchSpec } from '#actors/ports/processes.ts';
import { TASK_TOKEN_VARIABLE } from '#protocol/agents/task-relay.ts';
import { assert, MesozooError } from '#protocol/core/errors.ts';
import { MIB } from '#protocol/core/units.ts';
import { GANG_SECRET_VARIABLE, SRUN_VARIABLE } from '#protocol/tasks/spec/mpi.ts';
import { MEMBERSHIP_VARIABLE } from '../../auth/membership.ts';
import type { CgroupRequest } from '../cgroups/cgroup-manager.ts';
import { computeOomAdjustment } from '../cgroups/oom-score.ts';
import { formatOwner, type User } from '../host/users.ts';
import { getRecordPath } from '../sandbox/layout.ts';
import { getStartDirectory, withInstalledPrograms } from '../sandbox/source-paths.ts';
import type { TemporaryDirectory } from '../sandbox/temporary.ts';
import { listFields, type NamedFields, type WrapperRequest } from '../wrapper/request.ts';

const CLI = join(import.meta.dirname, '../../../cli/mesozoo');
const SRUN = join(import.meta.dirname, '../../../cli/slurm/bin/srun');
/** Set on an agent-only host. The file names the cluster's servers, for commands that tasks run. */
const membershipFile = process.env[MEMBERSHIP_VARIABLE];
/** The limit for one argument or variable, including its NUL: MAX_ARG_STRLEN in execve(2). */
const STRING_BYTES_MAX = 128 * 1024;
/** The resource numbers are those of asm-generic/resource.h. */
const LIMITS = [
  { field: 'openFiles', name: 'ulimit -n', resource: 7, unit: 1 },
  { field: 'fileSizeMiB', name: 'ulimit -f', resource: 1, unit: MIB },
  { field: 'addressSpaceMiB', name: 'ulimit -v', resource: 9, unit: MIB },
] as const;
const NO_CGROUPS: CgroupRequest = { parents: '', parent_settings: '', group: '', settings: '' };

export interface RunContext {
  readonly run: string;
  readonly work: string;
  readonly temporary?: TemporaryDirectory | undefined;
  readonly groups?: CgroupRequest | undefined;
  /** The memory of all tasks together. Defaults to the host's. */
  readonly sharedMiB?: number | undefined;
  /**
   * Set for an exec command, which uses the task's existing cgroups and `temporary`. See
   * `Cgroup.listJoinFiles`.
   */
  readonly joinFiles?: readonly string[];
}

/** Throws LAUNCH_FAILED. */
export function buildWrapperRequest(
  spec: LaunchSpec,
  context: RunContext,
  user: User | undefined,
): WrapperRequest {
  assert(
    spec.container === undefined,
    'a command that requires a container must not run without one',
  );
  const { run, work, temporary, groups = NO_CGROUPS, joinFiles } = context;
  if (isOtherAccount(user) && process.getuid?.() !== 0)
    throw new MesozooError('LAUNCH_FAILED', 'only an agent that runs as root can change the user');
  const environment = buildEnvironment(spec, context);
  const toCreate = joinFiles === undefined ? temporary : undefined;
  const owner = formatOwner(user);
  const checks = (spec.prerequisites ?? []).flatMap(({ kind, path }, index) =>
    path !== undefined || kind === 'sandbox' ? [String(index), kind, path ?? work] : [],
  );
  const named: NamedFields = {
    records: getRecordPath(run, ''),
    work,
    directory: getStartDirectory(spec, work),
    umask: spec.umask ?? '',
    owner,
    keeps_account: spec.runsAsAgent ? 'keeps' : '',
    terminal: typeof spec.input === 'object' ? 'terminal' : '',
    redirects_output: spec.redirectsOutput ? 'redirects' : '',
    is_log: spec.isOutputLog ? 'log' : '',
    // Killing a container's relay would free no memory, and lose the container's output.
    oom_adjustment: spec.runsAsAgent ? '' : String(computeOomAdjustment(spec, context.sharedMiB)),
    limits: buildLimits(spec),
    sync_after_ms: String(spec.syncAfterMs ?? ''),
    tmp: toCreate?.directory ?? '',
    tmp_link: toCreate?.link ?? '',
    join_files: joinFiles?.join('\t') ?? '',
    ...groups,
  };
  const fields = listFields(named, spec.argv, checks);
  fields.forEach(validateField);
  environment.forEach((value, name) => {
    validateField(name);
    validateField(value);
  });
  return { fields, environment, affinity: `${owner} ${groups.settings}` };
}

export function isOtherAccount(user: User | undefined): user is User {
  return user !== undefined && user.uid !== process.getuid?.();
}

/** Adds the sandbox and directory variables. HOME defaults to the sandbox. */
function buildEnvironment(spec: LaunchSpec, { work, temporary }: RunContext) {
  const env = withInstalledPrograms(spec.env, spec, work);
  const environment = new Map([['HOME', work]]);
  if (temporary !== undefined) environment.set('TMPDIR', temporary.link ?? temporary.directory);
  for (const name of Object.keys(env)) environment.set(name, env[name]!);
  // An MPI gang runs under this installation's srun, which may need the agent's Node.
  if (env[GANG_SECRET_VARIABLE] !== undefined)
    environment.set(SRUN_VARIABLE, SRUN).set('PATH', `${env.PATH}:${dirname(process.execPath)}`);
  // The PATH is the submitter's, and need not lead to this host's installation.
  if (env[TASK_TOKEN_VARIABLE] !== undefined) environment.set('MESOZOO_CLI', CLI);
  if (membershipFile !== undefined) environment.set(MEMBERSHIP_VARIABLE, membershipFile);
  return environment
    .set('MESOZOO_SANDBOX', work)
    .set('MESOS_SANDBOX', work)
    .set('PWD', getStartDirectory(spec, work));
}

function buildLimits({ limits }: LaunchSpec): string {
  return LIMITS.flatMap(({ field, name, resource, unit }) =>
    limits?.[field] === undefined ? [] : [`${name}:${resource}:${limits[field] * unit}`],
  ).join();
}

/** UTF-8 needs at most three bytes per UTF-16 code unit, so short strings skip the byte count. */
function validateField(field: string): void {
  if (field.includes('\0'))
    throw new MesozooError('LAUNCH_FAILED', 'arguments and variables must not contain null bytes');
  if (field.length >= STRING_BYTES_MAX / 3 && Buffer.byteLength(field) >= STRING_BYTES_MAX)
    throw new MesozooError(
      'LAUNCH_FAILED',
      'an argument or a variable is longer than 128 KiB (E2BIG): pass it in a file',
    );
}
