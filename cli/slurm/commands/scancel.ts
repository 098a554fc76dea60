/** scancel(1): ends jobs, or signals them. */
import { MesozooError } from '../../../protocol/core/errors.ts';
import { askTask, type Call, refuse, type SlurmCommand } from '../call.ts';
import type { Options } from '../getopt.ts';
import { Job, jobFilter } from '../job.ts';
import { findJobs, jobIdsOf, tasksByNumber } from '../jobs.ts';
import { signalName } from '../values.ts';

const FILTERS = ['account', 'name', 'jobname', 'me', 'nodelist', 'partition', 'state', 'user'];
const REQUESTS_AT_ONCE = 128;

export const scancel: SlurmCommand = {
  usage: 'scancel [OPTIONS] [JOB[_INDEX]...]',
  options:
    'A|account= b|batch f|full n|name= jobname= me w|nodelist= p|partition= Q|quiet s|signal= t|state= u|user=',
  ignored: 'M|clusters= ctld H|hurry v|verbose',
  async run(call, options, operands) {
    if (operands.length === 0 && !options.last(...FILTERS))
      refuse('No job identification provided');
    const signal = options.read('signal', signalName);
    const to = options.has('full') ? 'all' : options.has('batch') ? 'command' : 'steps';
    const cancels = signal === undefined || (signal === 'SIGKILL' && to !== 'command');
    let exitCode = 0;
    const fail = (id: string | number, why: string) => {
      if (options.has('quiet')) return;
      call.note(`error: Kill job error on job id ${id}: ${why}`);
      exitCode = 1;
    };
    const act = async (job: Job) => {
      const { taskId, array } = job.task;
      const elements = array && job.elements;
      try {
        if (cancels)
          await askTask(call, 'kill', {
            taskId,
            ...(elements && { elements }),
            ...(signal && { graceSeconds: 0 }),
          });
        // A task that no sbatch has submitted has no steps.
        else if (!elements)
          await askTask(call, 'signal', {
            taskId,
            signal,
            to: to === 'steps' && !job.label('name') ? 'all' : to,
          });
      } catch (error) {
        if (!(error instanceof MesozooError)) throw error;
        if (error.code === 'NOT_RUNNING') fail(job.id, 'Job is pending execution');
        else if (error.code !== 'TASK_ENDED') throw error;
      }
    };
    const jobs = await jobsOf(call, options, operands, (number) =>
      fail(number, 'Invalid job id specified'),
    );
    // Those that wait first: they would start in the room of the others.
    jobs.sort((a, b) => Number(b.state === 'PENDING') - Number(a.state === 'PENDING'));
    while (jobs.length > 0) await Promise.all(jobs.splice(0, REQUESTS_AT_ONCE).map(act));
    return exitCode;
  },
};

async function jobsOf(
  call: Call,
  options: Options,
  operands: readonly string[],
  unknown: (number: number) => void,
): Promise<Job[]> {
  const isWanted = jobFilter(options);
  const ids = jobIdsOf(operands);
  const tasks = await tasksByNumber(call, ids);
  for (const { number, elements } of ids)
    if (!tasks.has(number) || (elements && !tasks.get(number)!.array)) unknown(number);
  const hasElements = ids.some(({ elements }) => elements !== undefined);
  if (!hasElements && !options.last(...FILTERS))
    return [...tasks.values()].map((task) => new Job(task));
  const { owner } = await call.connect();
  // As in Slurm a filter passes over the jobs of others, unless they are named.
  const areOthersNamed = operands.length > 0 || options.last('user');
  const jobs = (
    await findJobs(call, {
      ...(operands.length > 0 && { ids }),
      names: options.list('name', 'jobname'),
    })
  ).filter((job) => isWanted(job, owner) && (areOthersNamed || !job.task.withheld));
  if (hasElements || options.last('state', 'nodelist')) return jobs;
  // An array is ended as a whole, by one request.
  const meant = await tasksByNumber(
    call,
    jobs.map(({ task }) => task),
  );
  return [...meant.values()].map((task) => new Job(task));
}
