/**
 * Runs a command inside a running job from outside, as `mesozoo exec` does, but with the job's
 * SLURM_* variables. `srun --jobid` and the srun under salloc start a second srun this way.
 */

import { rmSync, writeFileSync } from 'node:fs';
import { gunzipSync, gzipSync } from 'node:zlib';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { createContext } from '../../core/context.ts';
import { runExecSession } from '../../tasks/attached/exec.ts';
import {
  fetchOwnerAccount,
  isOtherAccount,
  selectForOtherAccount,
} from '../../tasks/options/submit-environment.ts';
import { commandsDirectory, failUsage, type SlurmContext } from '../command.ts';
import { type Option, Options } from '../getopt.ts';
import type { Job } from '../job.ts';
import { findJobsStrictly, parseJobId } from '../jobs.ts';
import { buildEntryRequest, ENTER_VARIABLE, JOB_DIRECTORY_VARIABLE } from '../prologue.ts';
import type { Environment } from '../steps/current-job.ts';
import { requestResumableExec, waitOutOutage } from '../steps/resumable-exec.ts';
import type { Caller } from '../steps/step.ts';

interface StepRequest {
  readonly options: readonly Option[];
  readonly words: readonly string[];
  readonly caller: Caller;
}

/** Variables that describe the job's node, and replace the caller's. */
const NODE_VARIABLES =
  /^(MESOZOO_|MESOS_SANDBOX$|HOSTNAME$|TMPDIR$|PORT\d+$|CUDA_DEVICE_ORDER$|(CUDA|NVIDIA)_VISIBLE_DEVICES$)/;
/** Leaves room for the other fields of the request. */
const REQUEST_CHARACTERS_MAX = limits.taskRequestBytes - 2048;

/** Runs the step in the job, and resolves with its exit code. Rejects with MesozooError. */
export async function runStepInJob(
  call: SlurmContext,
  jobId: string,
  options: Options,
  words: readonly string[],
  caller: Caller,
): Promise<number> {
  const find = async () => {
    const { task } = await findRunningJob(call, jobId);
    return { task, isForeign: await runsAsOtherAccount(call, task) };
  };
  // Under salloc or in a job, a failed srun would fail the script, so it waits through an outage.
  // Elsewhere the user gets the error at once.
  const { task, isForeign } = await (caller.env.SLURM_JOB_ID ? waitOutOutage(call, find) : find());
  // With --jobid from inside another job, our SLURM variables describe the wrong job.
  const isOtherJob = (caller.env.SLURM_JOB_ID ?? jobId) !== jobId;
  const exported = isForeign
    ? {
        ...filterVariables(caller.env, (name) => /^(SLURM|SRUN)_/.test(name)),
        ...selectForOtherAccount(caller.env, options.get('export')),
      }
    : caller.env;
  const env = filterVariables(
    exported,
    (name) => !NODE_VARIABLES.test(name) && !(isOtherJob && name.startsWith('SLURM')),
  );
  const step: StepRequest = { options: options.all, words, caller: { ...caller, env } };
  const packed = gzipSync(JSON.stringify(step)).toString('base64');
  if (packed.length > REQUEST_CHARACTERS_MAX)
    failUsage('the command and its environment are too large: unset some variables');
  const context = createContext(call.platform, await call.connect(), false);
  const size = options.has('pty') ? context.terminal?.size() : undefined;
  const target = await requestResumableExec(call, {
    ...buildEntryRequest(task.taskId, ['srun', '--run-request'], packed),
    stream: true,
    terminal: size,
  });
  const { exitCode = 1, failure } = await runExecSession(context, target, {
    interactive: size !== undefined || context.piped !== undefined,
    size,
    forwardsInterrupt: true,
  });
  if (failure === undefined) return exitCode;
  throw new MesozooError('LAUNCH_FAILED', `Job step aborted in job ${jobId}: ${failure}`);
}

/** A shell command that waits for the steps that have called `registerEnteredStep`. */
export const AWAIT_ENTERED_STEPS = `for step in "$${JOB_DIRECTORY_VARIABLE}"/entered.*; do while [ -e "/proc/\${step##*.}" ]; do sleep 0.2; done; done`;

/** Inside the job: records this srun, which is no descendant of the job's main process. */
export function registerEnteredStep(env: Environment): void {
  const path = `${env[JOB_DIRECTORY_VARIABLE]}/entered.${process.pid}`;
  writeFileSync(path, '');
  process.on('exit', () => rmSync(path, { force: true }));
}

/** Inside the job: returns what `runStepInJob` sent, with the variables of the job and its node. */
export function readStepRequest(env: Environment): Omit<StepRequest, 'options'> & {
  readonly options: Options;
} {
  const text = gunzipSync(Buffer.from(env[ENTER_VARIABLE]!, 'base64')).toString();
  const { options, words, caller } = JSON.parse(text) as StepRequest;
  const merged = {
    ...filterVariables(env, (name) => name.startsWith('SLURM') || name === 'HOME'),
    ...caller.env,
    ...filterVariables(env, (name) => NODE_VARIABLES.test(name)),
    PATH: `${commandsDirectory}:${caller.env.PATH ?? env.PATH}`,
  };
  return { options: new Options(options), words, caller: { ...caller, env: merged } };
}

async function findRunningJob(call: SlurmContext, id: string): Promise<Job> {
  const [job, ...others] = await findJobsStrictly(call, { ids: [parseJobId(id)], sinceMs: 0 });
  const refuse = (reason: string) =>
    failUsage(`Unable to confirm allocation for job ${id}: ${reason}`);
  const remedy = 'check --jobid and the variable SLURM_JOB_ID';
  if (job === undefined) return refuse(`Invalid job id specified; ${remedy}`);
  if (others.length > 0) refuse('it is an array; name one element');
  if (job.hasEnded) failUsage(`Slurm job ${id} has expired; ${remedy}`);
  if (job.state === 'PENDING') refuse('Job is pending execution');
  if (job.state === 'SUSPENDED') refuse(`it is suspended; wait for scontrol resume ${id}`);
  if (job.task.redacted) refuse(`Access/permission denied: it belongs to ${job.user}`);
  if (job.label('kind') === undefined)
    refuse(`no Slurm command submitted it; run: mesozoo exec ${id} -- COMMAND`);
  return job;
}

/** Only an operator may ask for another user's account, so that counts as another one. */
async function runsAsOtherAccount(call: SlurmContext, task: Job['task']): Promise<boolean> {
  const connection = await call.connect();
  if (task.request.user !== undefined) return isOtherAccount(task.request.user);
  if (task.owner !== connection.owner) return true;
  return isOtherAccount(await fetchOwnerAccount(connection, call.platform.env));
}

function filterVariables(env: Environment, isKept: (name: string) => boolean): Environment {
  return Object.fromEntries(Object.entries(env).filter(([name]) => isKept(name)));
}
