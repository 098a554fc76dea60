/** squeue(1): lists pending and running jobs. */
import { setTimeout as pause } from 'node:timers/promises';
import { failUsage, type SlurmCommand, type SlurmContext } from '../command.ts';
import { type Field, formatRows, listFields, parseFormat } from '../formats.ts';
import type { Options } from '../getopt.ts';
import { createJobFilter, explainWaiting, type Job, stateCodes } from '../job.ts';
import { findJobs, findTasksByNumber, parseJobIds } from '../jobs.ts';
import { count, formatShortDuration, formatSlurmMemory, formatSlurmTime } from '../values.ts';

/** How long `--states` still shows an ended job (Slurm's MinJobAge). */
export const MIN_JOB_AGE_SECONDS = 300;

const formats: Readonly<Record<string, string>> = {
  usual: '%.18i %.9P %.8j %.8u %.2t %.10M %.6D %R',
  long: '%.18i %.9P %.8j %.8u %.8T %.10M %.9l %.6D %R',
  start: '%.18i %.9P %.8j %.8u %.2t %.19S %.6D %20Y %R',
};

const fields: readonly Field<Job>[] = [
  ['i', 'JobArrayID', 'JOBID', (job) => job.id],
  ['A', 'JobID', 'JOBID', (job) => job.id],
  ['F', 'ArrayJobID', 'ARRAY_JOB_ID', (job) => job.task.number],
  ['K', 'ArrayTaskID', 'ARRAY_TASK_ID', (job) => job.elements ?? 'N/A'],
  ['j', 'Name', 'NAME', (job) => job.name],
  ['P', 'Partition', 'PARTITION', (job) => job.partition],
  ['u', 'UserName', 'USER', (job) => job.user],
  ['a', 'Account', 'ACCOUNT', (job) => job.label('account')],
  ['k', 'Comment', 'COMMENT', (job) => job.label('comment')],
  ['w', 'WCKey', 'WCKEY', (job) => job.label('wckey')],
  ['E', 'Dependency', 'DEPENDENCY', (job) => job.label('dependency')],
  ['t', 'StateCompact', 'ST', (job) => stateCodes[job.state]],
  ['T', 'State', 'STATE', (job) => job.state],
  ['r', 'Reason', 'REASON', (job) => job.reason],
  [
    'R',
    'ReasonList',
    'NODELIST(REASON)',
    (job) => (job.reason === 'None' && job.nodeList) || `(${job.reason})`,
  ],
  ['N', 'NodeList', 'NODELIST', (job) => job.nodeList],
  ['B', 'BatchHost', 'EXEC_HOST', (job) => job.attempt?.hostname ?? 'n/a'],
  ['D', 'NumNodes', 'NODES', (job) => job.nodes],
  ['C', 'NumCPUs', 'CPUS', (job) => job.total('cpus')],
  ['c', 'MinCpus', 'MIN_CPUS', (job) => Math.ceil(job.perNode('cpus'))],
  ['m', 'MinMemory', 'MIN_MEMORY', (job) => formatSlurmMemory(job.perNode('mem'))],
  ['d', 'MinTmpDisk', 'MIN_TMP_DISK', (job) => job.task.request.resources.disk],
  [
    'b',
    'tres-per-node',
    'TRES_PER_NODE',
    (job) => (job.total('gpus') > 0 ? `gres:gpu:${job.task.request.resources.gpus}` : 'N/A'),
  ],
  ['M', 'TimeUsed', 'TIME', (job) => formatShortDuration(job.elapsedSeconds)],
  ['l', 'TimeLimit', 'TIME_LIMIT', (job) => job.timeLimit(formatShortDuration)],
  [
    'L',
    'TimeLeft',
    'TIME_LEFT',
    (job) =>
      job.timeLimit((seconds) => formatShortDuration(Math.max(0, seconds - job.elapsedSeconds))),
  ],
  ['V', 'SubmitTime', 'SUBMIT_TIME', (job) => formatSlurmTime(job.task.submittedAtMs)],
  [
    'S',
    'StartTime',
    'START_TIME',
    (job) => formatSlurmTime(job.startMs ?? job.task.request.beginAtMs, 'N/A'),
  ],
  ['e', 'EndTime', 'END_TIME', (job) => formatSlurmTime(job.expectedEndMs, 'N/A')],
  ['p', 'Priority', 'PRIORITY', (job) => job.task.request.priority],
  ['Q', 'PriorityLong', 'PRIORITY', (job) => job.task.request.priority],
  ['o', 'Command', 'COMMAND', (job) => job.command],
  ['Z', 'WorkDir', 'WORK_DIR', (job) => job.task.request.cwd],
  ['q', 'QOS', 'QOS', () => undefined],
  ['v', 'Reservation', 'RESERVATION', () => undefined],
  ['Y', 'SchedNodes', 'SCHEDNODES', () => undefined],
  ['', 'NumTasks', 'TASKS', (job) => job.label('ntasks') ?? 1],
  ['', 'tres-alloc', 'TRES_ALLOC', (job) => job.trackedResources],
  ['', 'StdOut', 'STDOUT', (job) => job.file('stdout')],
  ['', 'StdErr', 'STDERR', (job) => job.file('stderr')],
];

export const squeue: SlurmCommand = {
  usage: 'squeue [OPTIONS]',
  options: `A|account= r|array o|format= O|Format= i|iterate= j|jobs= l|long me n|name= w|nodelist= h|noheader
    p|partition= S|sort= start t|states= u|users= user=`,
  ignored: 'a|all M|clusters= federation hide local noconvert v|verbose',
  async run(call, options, operands) {
    const seconds = options.read('iterate', count);
    await show(call, options, operands);
    while (seconds !== undefined) {
      await pause(seconds * 1000);
      call.print(['']);
      await show(call, options, operands);
    }
  },
};

async function show(
  call: SlurmContext,
  options: Options,
  operands: readonly string[],
): Promise<void> {
  const defaultFormat = call.platform.env.SQUEUE_FORMAT || formats.usual!;
  const format = parseFormat(
    fields,
    options,
    formats[options.last('long', 'start')?.name ?? ''] ?? defaultFormat,
  );
  const [matches, order] = [
    createJobFilter(options),
    createComparator(options.list('sort') ?? ['P', 't', '-p']),
  ];
  const ids =
    options.has('jobs') || operands.length > 0
      ? parseJobIds([...(options.list('jobs') ?? []), ...operands])
      : undefined;
  const found = await findJobs(call, {
    ids,
    names: options.list('name'),
    expandsArrays: options.has('array'),
    ...(options.has('states') && { sinceMs: ids ? 0 : Date.now() - MIN_JOB_AGE_SECONDS * 1000 }),
  });
  if (ids?.length === 1 && found.length === 0 && (await findTasksByNumber(call, ids)).size === 0)
    failUsage('Invalid job id specified');
  const { owner } = await call.connect();
  const jobs = found.filter(
    (job) => matches(job, owner) && (!options.has('start') || job.state === 'PENDING'),
  );
  if (listFields(format).some(([, name]) => name.startsWith('Reason')))
    await explainWaiting(call, jobs);
  // Slurm prints the time here, and scripts rely on skipping this line.
  if (options.last('long', 'iterate') && !options.has('noheader'))
    call.print([formatSlurmTime(Date.now())]);
  call.print(formatRows(format, jobs.sort(order), options));
}

function createComparator(keys: readonly string[]): (a: Job, b: Job) => number {
  const numeric: Readonly<Record<string, (job: Job) => number>> = {
    i: (job) => job.task.number,
    A: (job) => job.task.number,
    M: (job) => job.elapsedSeconds,
    l: (job) => job.task.request.timeoutSeconds ?? Number.POSITIVE_INFINITY,
    m: (job) => job.perNode('mem'),
  };
  const orders = keys.map((key) => {
    const field =
      fields.find(([letter]) => letter === key.replace(/^[+-]/, '')) ??
      failUsage(`Invalid sort specification: ${key}`);
    return { value: numeric[field[0]] ?? field[3], sign: key.startsWith('-') ? -1 : 1 };
  });
  return (a, b) => {
    for (const { value, sign } of orders) {
      const [first, second] = [value(a) ?? '', value(b) ?? ''];
      if (first !== second) return first < second ? -sign : sign;
    }
    return 0;
  };
}
