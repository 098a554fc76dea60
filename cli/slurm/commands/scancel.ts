/** scancel(1): cancels or signals jobs. */
import { constants } from 'node:os';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskSignal } from '#protocol/tasks/spec/signals.ts';
import { failUsage, requestTask, type SlurmCommand, type SlurmContext } from '../command.ts';
import { Options } from '../getopt.ts';
import { readVariables } from '../interactive/input-variables.ts';
import { createJobFilter, Job } from '../job.ts';
import {
  findJobs,
  findTasksByNumber,
  type JobId,
  parseJobIds,
  requireHistory,
  resolveListedIds,
  withoutServices,
} from '../jobs.ts';
import { findRunningSteps, isStepId, splitIds } from '../records/job-steps.ts';
import { signalName } from '../values.ts';

const FILTERS = [
  'account',
  'name',
  'jobname',
  'me',
  'nodelist',
  'partition',
  'qos',
  'state',
  'user',
];
/** The variables that stand for options, in the notation of `readVariables`. */
const VARIABLES = 'account name partition qos state user wckey !batch !full !interactive !verbose';
const REQUESTS_AT_ONCE = 128;

export const scancel: SlurmCommand = {
  usage: 'scancel [OPTIONS] [JOB[_INDEX][.STEP]...]',
  options:
    'A|account= b|batch f|full n|name= jobname= me w|nodelist= p|partition= q|qos= Q|quiet s|signal= t|state= u|user= v|verbose M|clusters=',
  ignored: {
    ctld: 'every request goes through the leading master',
    'H|hurry': 'there are no burst buffers',
  },
  refused: {
    'i|interactive': 'scancel does not ask; list the jobs with squeue, and cancel them by id',
    'wckey=': 'select the jobs with sacct --wckeys, and cancel them by id',
  },
  async run(call, commandLine, words) {
    const options = addVariables(call, commandLine);
    const all = splitIds(words);
    const [stepIds, operands] = [all.filter(isStepId), all.filter((id) => !isStepId(id))];
    if (all.length === 0 && !options.last(...FILTERS)) failUsage('No job identification provided');
    const signal = options.read('signal', signalName);
    const to = options.has('full') ? 'all' : options.has('batch') ? 'command' : 'steps';
    // SIGKILL cancels the job, without a grace period, unless --batch aims it at the script alone.
    const cancels = signal === undefined || (signal === 'SIGKILL' && to !== 'command');
    let exitCode = 0;
    const fail = (id: string | number, reason: string) => {
      if (options.has('quiet')) return;
      call.report(`error: Kill job error on job id ${id}: ${reason}`);
      exitCode = 1;
    };
    // Tools read these words of Slurm's.
    const action = cancels ? 'Terminating' : `Signal ${constants.signals[signal]} to`;
    const act = async (job: Job) => {
      if (options.has('verbose')) call.report(`${action} job ${job.id}`);
      const { taskId, array } = job.task;
      // This is set for a row of pending elements, whose task is their array. They can be
      // cancelled, but have no process to signal.
      const elements = array && job.elements;
      try {
        if (cancels)
          await requestTask(call, 'task.kill', {
            taskId,
            ...(elements && { elements }),
            ...(signal && { graceSeconds: 0 }),
          });
        // A task that was not submitted through sbatch has no steps, so it gets the default.
        else if (!elements)
          await requestTask(call, 'task.signal', {
            taskId,
            signal,
            to: to === 'steps' && !job.label('name') ? undefined : to,
          });
      } catch (error) {
        if (!(error instanceof MesozooError)) throw error;
        // TASK_ENDED is no failure: the job had already ended, or has ended since we listed it.
        if (error.code === 'NOT_RUNNING') fail(job.id, 'Job is pending execution');
        else if (error.code !== 'TASK_ENDED') throw error;
      }
    };
    for (const id of stepIds) {
      if (options.has('verbose')) call.report(`${action} step ${id}`);
      if (!(await signalStep(call, options, id, signal ?? 'SIGKILL')))
        fail(id, 'Invalid job id specified');
    }
    if (stepIds.length > 0 && operands.length === 0) return exitCode;
    const unknown: JobId[] = [];
    const jobs = await selectJobs(call, options, operands, (id) => unknown.push(id));
    // Cancel pending jobs first, or they would start on the resources that the running ones free.
    jobs.sort((a, b) => Number(b.state === 'PENDING') - Number(a.state === 'PENDING'));
    while (jobs.length > 0) await Promise.all(jobs.splice(0, REQUESTS_AT_ONCE).map(act));
    // This comes last, so that a job which is unavailable does not spare the others.
    if (unknown.length > 0 && !options.has('quiet')) await requireHistory(call, unknown[0]!);
    for (const { number } of unknown) fail(number, 'Invalid job id specified');
    return exitCode;
  },
};

/** A filter on the command line replaces that of a variable; the two must not add up. */
function addVariables({ platform }: SlurmContext, commandLine: Options): Options {
  const variables = readVariables(VARIABLES, 'SCANCEL_', platform.env, scancel).filter(
    ({ name }) => !commandLine.has(name) && !(name === 'name' && commandLine.has('jobname')),
  );
  return new Options([...variables, ...commandLine.all]);
}

/** Resolves with false if no such step is running in a job that passes the filters. */
async function signalStep(
  call: SlurmContext,
  options: Options,
  id: string,
  signal: TaskSignal,
): Promise<boolean> {
  const { owner } = await call.connect();
  const matches = createJobFilter(options);
  const names = options.list('name', 'jobname');
  const steps = (await findRunningSteps(call, [id])).filter(
    ({ job }) => matches(job, owner) && names?.includes(job.name) !== false,
  );
  let isSignalled = false;
  for (const { task, step } of steps)
    try {
      const to = step === 'batch' ? 'command' : step;
      await requestTask(call, 'task.signal', { taskId: task.taskId, signal, to });
      isSignalled = true;
    } catch (error) {
      if (!(error instanceof MesozooError && /^(NOT_RUNNING|TASK_ENDED)$/.test(error.code)))
        throw error;
    }
  return isSignalled;
}

async function selectJobs(
  call: SlurmContext,
  options: Options,
  operands: readonly string[],
  onUnknownJob: (id: JobId) => void,
): Promise<Job[]> {
  const matches = createJobFilter(options);
  const { ids, tasks } = await resolveListedIds(call, parseJobIds(operands));
  for (const { number, elements } of ids)
    if (!tasks.has(number) || (elements && !tasks.get(number)!.array)) onUnknownJob({ number });
  const hasElements = ids.some(({ elements }) => elements !== undefined);
  if (!hasElements && !options.last(...FILTERS))
    return [...tasks.values()].map((task) => new Job(task));
  const { owner } = await call.connect();
  // As in Slurm, a filter skips other users' jobs unless they are selected explicitly.
  // A task is `redacted` if it belongs to another user, and the caller may not see its details.
  const areOthersNamed = operands.length > 0 || options.last('user');
  const matching = (
    await findJobs(call, {
      ...(operands.length > 0 && { ids }),
      names: options.list('name', 'jobname'),
    })
  ).filter((job) => matches(job, owner) && (areOthersNamed || !job.task.redacted));
  const jobs =
    operands.length > 0 ? matching : withoutServices(call, matching, options.has('quiet'));
  if (hasElements || options.last('state', 'nodelist')) return jobs;
  // Cancel each array as a whole, with one request.
  const arrays = await findTasksByNumber(
    call,
    jobs.map(({ task }) => task),
  );
  return [...arrays.values()].map((task) => new Job(task));
}
