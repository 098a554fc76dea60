/** sstat(1): the current usage of running steps. */
import { failUsage, NO_DEBUG_OUTPUT, type SlurmCommand, type SlurmContext } from '../command.ts';
import { ACCOUNTING_OPTIONS, type AccountingFields, createAccountingTable } from '../formats.ts';
import type { Options } from '../getopt.ts';
import { findRunningSteps, isStepId, type JobStep, splitIds } from '../records/job-steps.ts';
import { measureSteps, type StepUsage, type TaskUsage } from '../records/usage.ts';
import { formatSlurmDuration } from '../values.ts';

const DEFAULT_FORMAT =
  `JobID MaxVMSize MaxVMSizeNode MaxVMSizeTask AveVMSize MaxRSS MaxRSSNode MaxRSSTask AveRSS
  MaxPages MaxPagesNode MaxPagesTask AvePages MinCPU MinCPUNode MinCPUTask AveCPU NTasks AveCPUFreq ReqCPUFreqMin
  ReqCPUFreqMax ReqCPUFreqGov ConsumedEnergy MaxDiskRead MaxDiskReadNode MaxDiskReadTask AveDiskRead MaxDiskWrite
  MaxDiskWriteNode MaxDiskWriteTask AveDiskWrite`.split(/\s+/);

export const sstat: SlurmCommand = {
  usage: 'sstat [OPTIONS] -j JOB[.STEP][,...]',
  options: `${ACCOUNTING_OPTIONS} a|allsteps o|format= fields= e|helpformat j|jobs= noconvert i|pidformat`,
  ignored: {
    'v|verbose': NO_DEBUG_OUTPUT,
  },
  async run(call, options, operands) {
    const fields = createFields(options);
    if (options.has('helpformat')) return call.print(Object.keys(fields));
    const all = [
      ...DEFAULT_FORMAT,
      ...Object.keys(fields).filter((name) => name.startsWith('TRES')),
    ];
    const requested = options.has('pidformat')
      ? ['JobID', 'Nodelist', 'Pids']
      : (options.list('format', 'fields') ?? all).flatMap((word) =>
          /^all$/i.test(word) ? Object.keys(fields) : [word],
        );
    const table = createAccountingTable(fields, requested, options);
    const ids = splitIds([...(options.list('jobs') ?? []), ...operands]);
    if (ids.length === 0) failUsage("You didn't give me any jobs to stat.");
    const steps: JobStep[] = [];
    for (const id of ids) steps.push(...(await selectSteps(call, options, id)));
    call.print(table(await measureSteps(call, steps)));
  },
};

/** As in Slurm, a missing step is reported, but is no failure: sstat often ends a job's script. */
async function selectSteps(call: SlurmContext, options: Options, id: string): Promise<JobStep[]> {
  const steps = await findRunningSteps(call, [id]);
  if (steps.length === 0)
    call.report(
      isStepId(id)
        ? `error: StepId=${id} not found running.`
        : `error: No steps running for job ${id}`,
    );
  if (isStepId(id) || options.has('allsteps')) return steps;
  return steps.filter(({ step }) => step !== 'batch').slice(0, 1);
}

type Amount = Exclude<keyof TaskUsage, 'step' | 'hostname' | 'pids'>;
type Format = (amount: number) => string;
type Select = (
  tasks: readonly TaskUsage[],
  amount: Amount,
  format: Format,
) => string | number | undefined;

const sum = (tasks: readonly TaskUsage[], amount: Amount) =>
  tasks.reduce((all, task) => all + task[amount], 0);

/** Keyed by the part of a field's name that says how the tasks' amounts are combined. */
const selections: Readonly<Record<string, Select>> = {
  Ave: (tasks, amount, format) => format(sum(tasks, amount) / tasks.length),
  ...selectExtreme('Max', -1),
  ...selectExtreme('Min', 1),
  Tot: (tasks, amount, format) => format(sum(tasks, amount)),
};

function selectExtreme(name: string, sign: number): Record<string, Select> {
  const find = (tasks: readonly TaskUsage[], amount: Amount) =>
    tasks.toSorted((a, b) => sign * (a[amount] - b[amount]))[0]!;
  return {
    [name]: (tasks, amount, format) => format(find(tasks, amount)[amount]),
    [`${name}Node`]: (tasks, amount) => find(tasks, amount).hostname,
    [`${name}Task`]: (tasks, amount) => find(tasks, amount).rank,
  };
}

/** In alphabetical order, except for the TRES fields, which come last. */
function createFields(options: Options): AccountingFields<StepUsage> {
  const plain: Format = (amount) => String(Math.round(amount));
  const kibibytes: Format = (amount) =>
    options.has('noconvert') ? plain(amount * 1024) : `${plain(amount)}K`;
  const time: Format = (seconds) => formatSlurmDuration(Math.floor(seconds));
  const fields: Record<string, AccountingFields<StepUsage>[string]> = {
    JobID: [-12, ({ step }) => step.id],
    Nodelist: [20, ({ step }) => step.nodeList],
    NTasks: [8, ({ step }) => step.label('ntasks')],
    Pids: [20, ({ tasks }) => tasks.map(({ pids }) => pids).join()],
    AveCPUFreq: [10, () => 0],
    ConsumedEnergy: [14, () => 0],
    ConsumedEnergyRaw: [17, () => 0],
  };
  for (const name of ['', 'Min', 'Max', 'Gov']) fields[`ReqCPUFreq${name}`] = [13, () => 'Unknown'];
  const add = (
    name: string,
    width: number,
    value: (tasks: readonly TaskUsage[]) => ReturnType<Select>,
  ) => {
    fields[name] = [
      Math.max(width, name.length),
      // The measurement finds no task if the step has not started its processes yet, or they have
      // exited since we listed the step.
      ({ tasks }) => (tasks.length > 0 ? value(tasks) : ''),
    ];
  };
  for (const [extreme, name, width, amount, format] of [
    ['Max', 'VMSize', 10, 'virtualKiB', kibibytes],
    ['Max', 'RSS', 10, 'peakKiB', kibibytes],
    ['Max', 'Pages', 8, 'pageFaults', plain],
    ['Min', 'CPU', 10, 'cpuSeconds', time],
    ['Max', 'DiskRead', 12, 'readBytes', plain],
    ['Max', 'DiskWrite', 12, 'writtenBytes', plain],
  ] as const) {
    const current = amount === 'peakKiB' ? 'residentKiB' : amount;
    add(`Ave${name}`, Math.max(width, 10), (tasks) => selections.Ave!(tasks, current, format));
    for (const part of ['', 'Node', 'Task'])
      add(`${extreme}${name}${part}`, width, (tasks) =>
        selections[extreme + part]!(tasks, amount, format),
      );
  }
  const sorted = Object.keys(fields).sort();
  const resources = {
    In: [
      ['cpu', 'cpuSeconds', time],
      ['fs/disk', 'readBytes', plain],
      ['mem', 'residentKiB', kibibytes],
      ['pages', 'pageFaults', plain],
      ['vmem', 'virtualKiB', kibibytes],
    ],
    Out: [['fs/disk', 'writtenBytes', plain]],
  } as const;
  for (const [direction, amounts] of Object.entries(resources))
    for (const [part, select] of Object.entries(selections)) {
      sorted.push(`TRESUsage${direction}${part}`);
      add(sorted.at(-1)!, 14, (tasks) =>
        amounts.map(([name, amount, format]) => `${name}=${select(tasks, amount, format)}`).join(),
      );
    }
  return Object.fromEntries(sorted.map((name) => [name, fields[name]!]));
}
