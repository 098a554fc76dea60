/** A job of sbatch or srun as a task request, and its way to the cluster. */
import { resolve } from 'node:path';
import type { TaskView } from '../../protocol/tasks/task-api.ts';
import type { DependencyEnd, SubmitInput } from '../../protocol/tasks/task-request.ts';
import { allAgents } from '../core/agent-lookup.ts';
import { submitTask } from '../tasks/jobs/run.ts';
import { callersWorld, exported } from '../tasks/options/callers-world.ts';
import { allocationOf } from './allocation.ts';
import { askTask, type Call, refuse } from './call.ts';
import type { Options, Reader } from './getopt.ts';
import { jobIdOf, taskNameOf, tasksByNumber } from './jobs.ts';
import { type JobStart, partitionOf, startOf } from './prologue.ts';
import { integer, limitSeconds, momentMs, signalName } from './values.ts';

/** Slurm's KillWait: scripts count on it to clean up. */
export const KILL_WAIT_SECONDS = 30;
/** Of each node, for its server of steps: a port that the agent gives out may be in use by some connection. */
const STEP_PORTS = 4;
const DEFAULT_NICE = 100;
/** What a job that submits another says of itself. */
const OF_ANOTHER_JOB =
  /^SLURM_(JOB|ARRAY_|STEP|NTASKS|NPROCS|CPUS_|MEM_PER_|GPUS|RESTART_COUNT|LAUNCH_NODE)/;

export interface Submission
  extends Pick<JobStart, 'name' | 'options' | 'words' | 'script' | 'variables'> {
  /** The script or program, for people. */
  readonly command: string;
  /** What only sbatch, or only srun, asks for. */
  readonly fields: Partial<SubmitInput>;
}

/** Undefined after `--test-only`. Rejects with MesozooError; nothing is submitted then. */
export async function submitJob(call: Call, submission: Submission): Promise<TaskView | undefined> {
  const { options } = submission;
  const request = await requestOf(call, submission);
  const directory = call.surroundings.place!().directory();
  const cwd = resolve(directory, options.get('chdir') ?? '');
  const world = callersWorld(call.surroundings, cwd === directory ? {} : { cwd });
  try {
    // In two steps: a request that brings files would be given no directory.
    const whole = world.of({ ...world.of({}), ...request });
    if (options.has('test-only')) {
      const { runsNow, hostname, why } = await askTask(call, 'plan', whole);
      call.note(runsNow ? `Job would start now on ${hostname}` : `Job would wait: ${why}`);
      return undefined;
    }
    const { taskId } = await submitTask(await call.connect(), whole);
    return await askTask(call, 'get', { taskId });
  } finally {
    world.leave();
  }
}

async function requestOf(call: Call, submission: Submission): Promise<SubmitInput> {
  const { options, name, command, fields } = submission;
  const times = timesOf(options);
  const connection = await call.connect();
  const allocation = allocationOf(options, await allAgents(connection), (text) =>
    call.note(`warning: ${text}`),
  );
  const { nodes, resources, constraints, tasks } = allocation;
  const sealedEnv = environmentOf(call, options);
  const nice = options.get('nice') === '' ? DEFAULT_NICE : options.read('nice', integer);
  const notes = ['account', 'comment', 'wckey', 'dependency'].flatMap((option) =>
    options.has(option) ? [[`slurm.${option}`, options.get(option)!]] : [],
  );
  return {
    name: taskNameOf(name),
    ...startOf({
      ...submission,
      allocation,
      cluster: connection.cluster,
      submitDirectory: call.surroundings.place!().directory(),
      needsBash: Object.keys(sealedEnv).some((variable) => /\W/.test(variable)),
    }),
    sealedEnv,
    resources: { ...resources, ports: nodes > 1 ? STEP_PORTS : 0 },
    ...(nodes > 1 && { gang: { parts: nodes, endsWithFirst: true } }),
    constraints,
    queue: partitionOf(options),
    priority: (options.read('priority', integer) ?? 0) - (nice ?? 0),
    ...(options.has('exclusive') && { exclusive: true }),
    ...(options.has('hold') && { held: true }),
    ...times,
    ...(await dependenciesOf(call, options)),
    labels: {
      'slurm.name': name,
      'slurm.command': command,
      'slurm.ntasks': String(tasks),
      ...Object.fromEntries(notes),
    },
    ...fields,
  };
}

/** With `--export=NONE` Slurm gives what a login would. */
function environmentOf(
  { surroundings: { env }, clusterVariables }: Call,
  options: Options,
): Record<string, string> {
  const chosen = Object.entries(exported(env, options.get('export')));
  return {
    ...exported(env, 'HOME,USER,LOGNAME,SHELL'),
    ...Object.fromEntries(chosen.filter(([name]) => !OF_ANOTHER_JOB.test(name))),
    ...clusterVariables,
  };
}

function timesOf(options: Options): Partial<SubmitInput> {
  const timeoutSeconds = options.read('time', limitSeconds) ?? 0;
  const warning = options.read('signal', timeoutWarning);
  // At its very start nobody listens for the signal yet, and it would end the job.
  if (warning !== undefined && warning.beforeSeconds >= timeoutSeconds)
    warning.beforeSeconds = timeoutSeconds / 2;
  return {
    killGraceSeconds: KILL_WAIT_SECONDS,
    ...(timeoutSeconds > 0 && { timeoutSeconds, ...(warning && { timeoutWarning: warning }) }),
    ...(options.has('begin') && { beginAtMs: options.read('begin', momentMs('future')) }),
    ...(options.has('deadline') && { deadlineAtMs: options.read('deadline', momentMs('future')) }),
  };
}

const timeoutWarning: Reader<NonNullable<SubmitInput['timeoutWarning']>> = {
  expected: '[B:]SIGNAL[@SECONDS], such as USR1@90',
  read(text) {
    const [, flags = '', name = '', seconds = 60] =
      /^(?:([RB]+):)?(\w+)(?:@(\d+))?$/.exec(text) ?? [];
    const signal = signalName.read(name);
    return (
      signal && {
        signal,
        to: flags.includes('B') ? 'command' : 'steps',
        beforeSeconds: Number(seconds),
      }
    );
  },
};

const dependencyEnds = new Map<string, DependencyEnd>([
  ['afterok', 'finished'],
  ['afternotok', 'failed'],
  ['afterany', 'ended'],
  ['aftercorr', 'finished'],
]);

/** What cannot be honoured is refused, not ignored: the job would run at the wrong time. */
async function dependenciesOf(call: Call, options: Options): Promise<Partial<SubmitInput>> {
  const terms = (options.get('dependency') ?? '').split(',').filter(Boolean);
  let kind = 'afterany';
  const wanted = terms
    .filter((term) => term !== 'singleton')
    .flatMap((term) => {
      const ids = term.split(':');
      if (!/^\d/.test(term)) kind = ids.shift()!;
      const when = dependencyEnds.get(kind);
      if (when === undefined || ids.length === 0 || term.includes('?'))
        refuse(
          `Job dependency problem: "${term}": there are ${[...dependencyEnds.keys()].join(':ID, ')}:ID and singleton, with commas between them`,
        );
      return ids.map((id) => ({ ...jobIdOf(id), when, isPaired: kind === 'aftercorr' }));
    });
  const tasks = await tasksByNumber(call, wanted);
  const dependsOn = wanted.map(({ number, elements, when, isPaired }) => {
    const { taskId, array } =
      tasks.get(number) ?? refuse(`Job dependency problem: there is no job ${number}`);
    const which = isPaired && array !== undefined && options.has('array') ? 'same' : elements;
    return { taskId, when, ...(which !== undefined && { elements: which }) };
  });
  return { dependsOn, ...(terms.includes('singleton') && { singleton: true }) };
}
