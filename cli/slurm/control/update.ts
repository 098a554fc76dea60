/** `scontrol update JobId=…`: translates Slurm's job fields into the changes of a task. */
import { limits } from '#protocol/core/limits.ts';
import type { Constraint } from '#protocol/resources/constraints.ts';
import type { TaskChanges } from '#protocol/tasks/task-request.ts';
import { listAgents } from '../../core/agent-lookup.ts';
import { selectNodes } from '../allocation.ts';
import { failUsage, requestTask, type SlurmContext } from '../command.ts';
import { Options, type Reader } from '../getopt.ts';
import type { Job } from '../job.ts';
import { toTaskName } from '../jobs.ts';
import { buildDependencies } from '../request/dependencies.ts';
import { count, createTimeReader, integer, limitSeconds, mebibytes, priority } from '../values.ts';
import { findTargets } from './targets.ts';

interface Update {
  readonly call: SlurmContext;
  readonly job: Job;
  readonly text: string;
  /** Throws BAD_ARGUMENT. */
  read<Value>(reader: Reader<Value>): Value;
}
type Translate = (update: Update) => TaskChanges | Promise<TaskChanges>;

/** The fields that select nodes, with their options of sbatch. Together they form the constraints. */
const nodeOptions = { Features: 'constraint', ReqNodeList: 'nodelist', ExcNodeList: 'exclude' };

const setLabel =
  (name: string): Translate =>
  ({ text }) => ({ labels: { [`slurm.${name}`]: text } });

const flag: Reader<boolean> = {
  expected: '0 or 1',
  read: (text) => (/^[01]$/.test(text) ? text === '1' : undefined),
};

const fields: Readonly<Record<string, Translate>> = {
  Account: setLabel('account'),
  ArrayTaskThrottle: ({ text, read }) => ({
    atOnce: text === '0' ? limits.arrayElements : read(count),
  }),
  Comment: setLabel('comment'),
  Deadline: ({ read }) => ({ deadlineAtMs: read(createTimeReader('future')) }),
  Dependency: async ({ call, job, text }) => ({
    dependsOnAny: false,
    singleton: false,
    ...(await buildDependencies(
      call,
      text,
      job.elements ? Number(job.elements) : !!job.task.array,
    )),
    labels: { 'slurm.dependency': text },
  }),
  EligibleTime: ({ read }) => ({ beginAtMs: read(createTimeReader('future')) }),
  JobName: ({ text }) => ({ name: toTaskName(text), labels: { 'slurm.name': text } }),
  MinCPUsNode: ({ read }) => ({ resources: { cpus: read(count) } }),
  MinMemoryCPU: ({ job, read, text }) => ({
    labels: { 'slurm.mem-per-cpu': text },
    resources: { mem: read(mebibytes) * Math.ceil(job.perNode('cpus')) },
  }),
  MinMemoryNode: ({ read }) => ({
    resources: { mem: read(mebibytes) },
    labels: { 'slurm.mem-per-cpu': '' },
  }),
  MinTmpDiskNode: ({ read }) => ({ resources: { disk: read(mebibytes) } }),
  Name: (update) => fields.JobName!(update),
  Nice: ({ read, text }) => ({ priority: 0 - read(integer), labels: { 'slurm.nice': text } }),
  NumCPUs: ({ job, read }) => ({ resources: { cpus: Math.ceil(read(count) / job.nodes) } }),
  Partition: ({ text }) => ({ queue: text }),
  Priority: ({ read }) => ({ priority: read(priority) }),
  QOS: setLabel('qos'),
  Requeue: ({ read }) => ({ requeue: read(flag) }),
  StartTime: (update) => fields.EligibleTime!(update),
  TimeLimit: ({ job, read }) => ({ timeoutSeconds: read(createLimitReader(job)) || null }),
  WCKey: setLabel('wckey'),
  ...Object.fromEntries(
    Object.entries(nodeOptions).map(([name, option]) => [name, setLabel(option)]),
  ),
};

/** Translates all fields for all jobs before it changes any. Throws MesozooError. */
export async function updateJobs(call: SlurmContext, words: readonly string[]): Promise<void> {
  const ids = words.filter((word) => /^(job(id)?=|\d)/i.test(word));
  const settings = words.filter((word) => !ids.includes(word) && !/^job(id)?$/i.test(word));
  const parsed = settings.map(parseSetting);
  if (parsed.length === 0) failUsage('No changes specified');
  // Without an id, JobName selects the jobs.
  const named = parsed.findIndex(({ name }) => name.endsWith('Name'));
  const selection =
    ids.length === 0 && named >= 0 ? `name=${parsed.splice(named, 1)[0]!.text}` : undefined;
  const requests = [];
  for (const { taskId, job } of await findTargets(call, selection ? [selection] : ids))
    requests.push({ taskId, changes: await buildChanges(call, job, parsed) });
  for (const request of requests) await requestTask(call, 'task.change', request);
}

/** As in Slurm, a name may be abbreviated, and `TimeLimit+=5` means `TimeLimit=+5`. */
function parseSetting(word: string): { name: string; text: string } {
  const [, input = '', sign, value] = /^(\w+)([+-]?)=(.*)$/s.exec(word) ?? [];
  const names = Object.keys(fields);
  const matches = names.filter((name) => name.toLowerCase().startsWith(input.toLowerCase()));
  if (matches.length !== 1 || (sign && matches[0] !== 'TimeLimit'))
    failUsage(`Update of this parameter is not supported: ${word}; supported: ${names.join(', ')}`);
  return { name: matches[0]!, text: `${sign}${value}` };
}

async function buildChanges(
  call: SlurmContext,
  job: Job,
  settings: readonly ReturnType<typeof parseSetting>[],
): Promise<TaskChanges> {
  let all: TaskChanges = {};
  for (const { name, text } of settings) {
    const read: Update['read'] = (reader) =>
      reader.read(text) ??
      failUsage(`Invalid ${name} value "${text}": expected ${reader.expected}`);
    const { labels, resources, ...others } = await fields[name]!({ call, job, text, read });
    all = {
      ...all,
      ...others,
      ...(labels && { labels: { ...all.labels, ...labels } }),
      ...(resources && { resources: { ...all.resources, ...resources } }),
    };
  }
  const isUpdated = (field: string) => settings.some(({ name }) => name === field);
  const selectsNodes = Object.keys(nodeOptions).some(isUpdated);
  if (!selectsNodes && all.resources === undefined) return all;
  const added = (await checkNodes(call, job, all)).filter((one) => isUpdated(getField(one)));
  const kept = job.task.request.constraints.filter((one) => !isUpdated(getField(one)));
  return selectsNodes ? { ...all, constraints: [...kept, ...added] } : all;
}

function getField({ attribute, not }: Constraint): keyof typeof nodeOptions {
  if (attribute !== 'agentId' && attribute !== 'hostname') return 'Features';
  return not === undefined ? 'ReqNodeList' : 'ExcNodeList';
}

/** Returns the constraints that the job's labels imply. Throws BAD_ARGUMENT if too few nodes could ever run it. */
async function checkNodes(call: SlurmContext, job: Job, changes: TaskChanges) {
  const labels = { ...job.task.request.labels, ...changes.labels };
  const options = new Options(
    [...Object.values(nodeOptions), 'gres', 'gpus', 'gpus-per-node', 'gpus-per-task'].flatMap(
      (name) => (labels[`slurm.${name}`] ? { name, value: labels[`slurm.${name}`]! } : []),
    ),
  );
  const agents = await listAgents(await call.connect());
  const { constraints, eligible } = selectNodes(options, agents);
  const amounts = Object.entries(changes.resources ?? {}) as ['cpus' | 'mem' | 'disk', number][];
  // An agent that is offline may have no known `total`. It counts as fitting, because it may be
  // large enough when it returns.
  const fitting = eligible.filter(({ total }) =>
    amounts.every(([name, amount]) => !total || amount <= total[name]),
  );
  if (agents.length > 0 && fitting.length < job.nodes)
    failUsage(
      `Requested node configuration is not available for job ${job.id}; sinfo -Nl shows what there is`,
    );
  return constraints;
}

/** Also reads `+5` and `-1:30`, which are relative to the job's limit. 0 means no limit. */
function createLimitReader({ task, id }: Job): Reader<number> {
  return {
    expected: `${limitSeconds.expected}, optionally after + or -`,
    read(text) {
      const [, sign, rest = ''] = /^([+-]?)(.*)$/s.exec(text)!;
      const seconds = limitSeconds.read(rest);
      if (!sign || seconds === undefined) return seconds;
      const before =
        task.request.timeoutSeconds ?? failUsage(`job ${id} has no time limit to adjust`);
      const after = sign === '+' ? before + seconds : before - seconds;
      return after > 0
        ? after
        : failUsage(`TimeLimit decrement is larger than the limit of job ${id}`);
    },
  };
}
