/** scontrol(1): shows jobs, nodes and settings; holds, releases, requeues and changes jobs. */
import { limits } from '../../../protocol/core/limits.ts';
import type { TaskChanges } from '../../../protocol/tasks/task-request.ts';
import { matchesNodeName } from '../allocation.ts';
import {
  DEFAULT_PARTITION,
  failUsage,
  requestTask,
  SLURM_VERSION,
  type SlurmCommand,
  type SlurmContext,
} from '../command.ts';
import { Options } from '../getopt.ts';
import { explainWaiting, type Job } from '../job.ts';
import { findJobs, findTasksByNumber, parseJobIds } from '../jobs.ts';
import { listNodes, listPartitions, sumNodes } from '../nodes.ts';
import { KILL_WAIT_SECONDS } from '../submission.ts';
import {
  count,
  createTimeReader,
  formatSlurmDuration,
  formatSlurmMemory,
  formatSlurmTime,
  hostList,
  integer,
  limitSeconds,
  mebibytes,
} from '../values.ts';
import { MIN_JOB_AGE_SECONDS } from './squeue.ts';

/** Lines of `Name=value`. */
type Description = readonly Readonly<Record<string, string | number | undefined>>[];

export const scontrol: SlurmCommand = {
  usage: `scontrol show job|node|partition|hostnames|config [NAME]
       scontrol hold|release|requeue JOB...
       scontrol update JobId=JOB NAME=VALUE...
       scontrol ping`,
  options: 'o|oneliner',
  ignored: 'a|all M|clusters= d|details Q|quiet v|verbose',
  async run(call, options, [input = '', ...words]) {
    const verb = input.toLowerCase().replace('uhold', 'hold');
    if (verb === 'show') call.print(await show(call, options, words));
    else if (verb === 'update') await update(call, words);
    else if (verb === 'requeue') await requeue(call, words);
    else if (verb === 'hold' || verb === 'release')
      for (const taskId of await resolveTaskIds(call, words))
        await requestTask(call, verb, { taskId });
    else if (verb === 'ping') {
      await listPartitions(call);
      call.print([`Slurmctld(primary) at ${(await call.connect()).cluster} is UP`]);
    } else
      failUsage(
        `invalid keyword "${input}"; supported: show, hold, release, requeue, update and ping`,
      );
  },
};

async function requeue(call: SlurmContext, words: readonly string[]): Promise<void> {
  const jobs = await findJobs(call, { ids: parseJobIds(words) });
  if (jobs.length === 0)
    failUsage('Invalid job id specified, or the job has ended; to run it again, use mesozoo retry');
  // Ignore signals from here on: a job that requeues itself gets SIGTERM, and submitit would treat
  // this process's death as a failure.
  call.platform.onInterrupt(() => undefined);
  for (const { task, attempt } of jobs)
    if (attempt !== undefined) await requestTask(call, 'requeue', { taskId: task.taskId });
}

async function resolveTaskIds(call: SlurmContext, words: readonly string[]): Promise<string[]> {
  const ids = parseJobIds(words.map((word) => word.replace(/^job(id)?=/i, '')));
  if (ids.length === 0) failUsage('specify a job id');
  const tasks = await findTasksByNumber(call, ids);
  for (const { number } of ids)
    if (!tasks.has(number)) failUsage(`Invalid job id specified: ${number}`);
  const elementIds = ids.filter(({ elements }) => elements !== undefined);
  const elements = await findJobs(call, { ids: elementIds, expandsArrays: true });
  if (elementIds.length > 0 && (elements.length === 0 || elements.some(({ task }) => task.array)))
    failUsage(
      'array elements can be selected only shortly before they start; select the whole array',
    );
  const whole = ids
    .filter((id) => !elementIds.includes(id))
    .map(({ number }) => tasks.get(number)!);
  return [...whole, ...elements.map(({ task }) => task)].map(({ taskId }) => taskId);
}

const changesByName: Readonly<Record<string, (input: Options, name: string) => TaskChanges>> = {
  Partition: (input, name) => ({ queue: input.get(name) }),
  Priority: (input, name) => ({ priority: input.read(name, integer) }),
  Nice: (input, name) => ({ priority: 0 - input.read(name, integer)! }),
  TimeLimit: (input, name) => ({ timeoutSeconds: input.read(name, limitSeconds) || null }),
  StartTime: (input, name) => ({ beginAtMs: input.read(name, createTimeReader('future')) }),
  Deadline: (input, name) => ({ deadlineAtMs: input.read(name, createTimeReader('future')) }),
  MinMemoryNode: (input, name) => ({ resources: { mem: input.read(name, mebibytes) } }),
  ArrayTaskThrottle: (input, name) => ({
    atOnce: input.get(name) === '0' ? limits.arrayElements : input.read(name, count),
  }),
};

async function update(call: SlurmContext, words: readonly string[]): Promise<void> {
  const names = Object.keys(changesByName);
  const ids = words.filter((word) => /^(job(id)?=|\d)/i.test(word));
  const changes: TaskChanges = {};
  for (const word of words.filter((each) => !ids.includes(each) && !/^job(id)?$/i.test(each))) {
    const [input = '', value = ''] = word.split('=');
    const name =
      names.find((each) => each.toLowerCase() === input.toLowerCase()) ??
      failUsage(`${input} cannot be updated; supported job fields: ${names.join(', ')}`);
    Object.assign(changes, changesByName[name]!(new Options([{ name, value }]), name));
  }
  for (const taskId of await resolveTaskIds(call, ids))
    await requestTask(call, 'change', { taskId, changes });
}

async function show(
  call: SlurmContext,
  options: Options,
  words: readonly string[],
): Promise<string[]> {
  const [entity = '', name] = words.flatMap((word) => word.split('='));
  const is = (...names: string[]) =>
    entity.length > 2 && names.some((each) => each.startsWith(entity.toLowerCase()));
  const lines = (all: readonly Description[]) => {
    if (all.length === 0 && name !== undefined)
      failUsage(is('jobs', 'jobid') ? 'Invalid job id specified' : `${entity} ${name} not found`);
    return all.map((description) => {
      const parts = description.map((line) =>
        Object.entries(line)
          .map(([key, value]) => `${key}=${value ?? '(null)'}`)
          .join(' '),
      );
      return options.has('oneliner') ? parts.join(' ') : `${parts.join('\n   ')}\n`;
    });
  };
  if (is('hostnames')) return expandHosts(name ?? call.platform.env.SLURM_JOB_NODELIST);
  if (is('hostlist')) return [expandHosts(name).join()];
  if (is('configuration')) return describeConfiguration((await call.connect()).cluster);
  if (is('nodes')) return lines(await describeNodes(call, name));
  if (is('partitions')) return lines(await describePartitions(call, name));
  if (!is('jobs', 'jobid'))
    failUsage(`invalid entity "${entity}"; supported: job, node, partition, hostnames and config`);
  const jobs = await findJobs(
    call,
    name === undefined
      ? { sinceMs: Date.now() - MIN_JOB_AGE_SECONDS * 1000 }
      : { ids: parseJobIds([name]), sinceMs: 0 },
  );
  await explainWaiting(call, jobs);
  return jobs.length === 0 && name === undefined
    ? ['No jobs in the system']
    : lines(jobs.map(describeJob));
}

function expandHosts(text: string | undefined): string[] {
  return (text && hostList.read(text)) || failUsage(`expected ${hostList.expected}`);
}

function describeConfiguration(cluster: string): string[] {
  const settings = {
    ClusterName: cluster,
    DefMemPerNode: 'UNLIMITED',
    DependencyParameters: 'kill_invalid_depend',
    KillWait: `${KILL_WAIT_SECONDS} sec`,
    MaxArraySize: limits.arrayElements,
    MinJobAge: `${MIN_JOB_AGE_SECONDS} sec`,
    MpiDefault: 'none',
    SLURM_VERSION,
  };
  return [
    `Configuration data as of ${formatSlurmTime(Date.now())}`,
    ...Object.entries(settings).map(([name, value]) => `${name.padEnd(23)} = ${value}`),
  ];
}

function describeJob(job: Job): Description {
  const { request, attempts, submittedAtMs, number, taskId } = job.task;
  return [
    {
      JobId: job.id,
      ...(job.elements && { ArrayJobId: number, ArrayTaskId: job.elements }),
      JobName: job.name,
    },
    { UserId: job.user, MesozooTaskId: taskId },
    { Priority: request.priority, Account: job.label('account'), WCKey: job.label('wckey') },
    { JobState: job.state, Reason: job.reason, Dependency: job.label('dependency') },
    {
      Requeue: Number(request.requeue !== false),
      Restarts: attempts - (job.attempt ? 1 : 0),
      ExitCode: job.exitCode,
    },
    {
      RunTime: formatSlurmDuration(job.elapsedSeconds),
      TimeLimit: job.timeLimit(formatSlurmDuration),
    },
    {
      SubmitTime: formatSlurmTime(submittedAtMs),
      EligibleTime: formatSlurmTime(request.beginAtMs ?? submittedAtMs),
    },
    {
      StartTime: formatSlurmTime(job.startMs),
      EndTime: formatSlurmTime(job.expectedEndMs),
      Deadline: formatSlurmTime(request.deadlineAtMs, 'N/A'),
    },
    { Partition: job.partition },
    { NodeList: job.nodeList || undefined },
    { BatchHost: job.attempt?.hostname },
    { NumNodes: job.nodes, NumCPUs: job.total('cpus'), NumTasks: job.label('ntasks') ?? 1 },
    { TRES: job.trackedResources },
    { MinMemoryNode: formatSlurmMemory(job.perNode('mem')) },
    { Command: job.command },
    { WorkDir: request.cwd },
    { Comment: job.label('comment') },
    { StdErr: job.file('stderr') },
    { StdOut: job.file('stdout') },
  ];
}

async function describeNodes(call: SlurmContext, name: string | undefined): Promise<Description[]> {
  const hosts = name === undefined ? undefined : expandHosts(name);
  return (await listNodes(call))
    .filter((node) => hosts?.some((host) => matchesNodeName(node, host)) ?? true)
    .map((node) => [
      { NodeName: node.hostname, MesozooAgentId: node.agentId },
      { CPUAlloc: node.cpus - node.idleCpus, CPUTot: node.cpus },
      { AvailableFeatures: node.features },
      { Gres: node.gres },
      { RealMemory: node.memMiB, AllocMem: node.memMiB - node.freeMemMiB },
      { State: node.state.toUpperCase(), TmpDisk: node.diskMiB },
    ]);
}

async function describePartitions(
  call: SlurmContext,
  name: string | undefined,
): Promise<Description[]> {
  const all = await listNodes(call);
  return (name === undefined ? await listPartitions(call) : [name]).map((partition) => [
    { PartitionName: partition },
    { Default: partition === DEFAULT_PARTITION ? 'YES' : 'NO' },
    { MaxNodes: limits.ranksPerTask, MaxTime: 'UNLIMITED' },
    { Nodes: all.map(({ hostname }) => hostname).join() },
    { State: 'UP', TotalCPUs: sumNodes(all, ({ cpus }) => cpus), TotalNodes: all.length },
    { DefMemPerNode: 'UNLIMITED', MaxMemPerNode: 'UNLIMITED' },
  ]);
}
