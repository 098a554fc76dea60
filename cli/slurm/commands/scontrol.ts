/** scontrol(1): shows jobs, nodes and settings; holds, releases, requeues and changes jobs. */
import { limits } from '../../../protocol/core/limits.ts';
import type { TaskChanges } from '../../../protocol/tasks/task-request.ts';
import { isCalled } from '../allocation.ts';
import {
  askTask,
  type Call,
  DEFAULT_PARTITION,
  refuse,
  SLURM_VERSION,
  type SlurmCommand,
} from '../call.ts';
import { Options } from '../getopt.ts';
import { explainWaiting, type Job } from '../job.ts';
import { findJobs, jobIdsOf, tasksByNumber } from '../jobs.ts';
import { allNodes, allPartitions, sumOf } from '../nodes.ts';
import { KILL_WAIT_SECONDS } from '../submission.ts';
import {
  count,
  durationText,
  hostList,
  integer,
  limitSeconds,
  mebibytes,
  memoryText,
  momentMs,
  momentText,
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
  async run(call, options, [given = '', ...words]) {
    const verb = given.toLowerCase().replace('uhold', 'hold');
    if (verb === 'show') call.print(await show(call, options, words));
    else if (verb === 'update') await update(call, words);
    else if (verb === 'requeue') await requeue(call, words);
    else if (verb === 'hold' || verb === 'release')
      for (const taskId of await taskIdsOf(call, words)) await askTask(call, verb, { taskId });
    else if (verb === 'ping') {
      await allPartitions(call);
      call.print([`Slurmctld(primary) at ${(await call.connect()).cluster} is UP`]);
    } else
      refuse(`invalid keyword "${given}"; there are show, hold, release, requeue, update and ping`);
  },
};

async function requeue(call: Call, words: readonly string[]): Promise<void> {
  const jobs = await findJobs(call, { ids: jobIdsOf(words) });
  if (jobs.length === 0)
    refuse('Invalid job id specified, or the job has ended: then mesozoo retry runs it again');
  // Until this process ends: a job that requeues itself gets SIGTERM, and submitit takes our death for a failure.
  call.surroundings.onInterrupt(() => undefined);
  for (const { task, attempt } of jobs)
    if (attempt !== undefined) await askTask(call, 'requeue', { taskId: task.taskId });
}

async function taskIdsOf(call: Call, words: readonly string[]): Promise<string[]> {
  const ids = jobIdsOf(words.map((word) => word.replace(/^job(id)?=/i, '')));
  if (ids.length === 0) refuse('name a job by its id');
  const tasks = await tasksByNumber(call, ids);
  for (const { number } of ids)
    if (!tasks.has(number)) refuse(`Invalid job id specified: ${number}`);
  const some = ids.filter(({ elements }) => elements !== undefined);
  const elements = await findJobs(call, { ids: some, unfolds: true });
  if (some.length > 0 && (elements.length === 0 || elements.some(({ task }) => task.array)))
    refuse('only elements whose turn is near can be named one by one: name the whole array');
  const whole = ids.filter((id) => !some.includes(id)).map(({ number }) => tasks.get(number)!);
  return [...whole, ...elements.map(({ task }) => task)].map(({ taskId }) => taskId);
}

const changesByName: Readonly<Record<string, (given: Options, name: string) => TaskChanges>> = {
  Partition: (given, name) => ({ queue: given.get(name) }),
  Priority: (given, name) => ({ priority: given.read(name, integer) }),
  Nice: (given, name) => ({ priority: 0 - given.read(name, integer)! }),
  TimeLimit: (given, name) => ({ timeoutSeconds: given.read(name, limitSeconds) || null }),
  StartTime: (given, name) => ({ beginAtMs: given.read(name, momentMs('future')) }),
  Deadline: (given, name) => ({ deadlineAtMs: given.read(name, momentMs('future')) }),
  MinMemoryNode: (given, name) => ({ resources: { mem: given.read(name, mebibytes) } }),
  ArrayTaskThrottle: (given, name) => ({
    atOnce: given.get(name) === '0' ? limits.arrayElements : given.read(name, count),
  }),
};

async function update(call: Call, words: readonly string[]): Promise<void> {
  const names = Object.keys(changesByName);
  const ids = words.filter((word) => /^(job(id)?=|\d)/i.test(word));
  const changes: TaskChanges = {};
  for (const word of words.filter((each) => !ids.includes(each) && !/^job(id)?$/i.test(each))) {
    const [given = '', value = ''] = word.split('=');
    const name =
      names.find((each) => each.toLowerCase() === given.toLowerCase()) ??
      refuse(`${given} cannot be updated; of a job these can: ${names.join(', ')}`);
    Object.assign(changes, changesByName[name]!(new Options([{ name, value }]), name));
  }
  for (const taskId of await taskIdsOf(call, ids))
    await askTask(call, 'change', { taskId, changes });
}

async function show(call: Call, options: Options, words: readonly string[]): Promise<string[]> {
  const [entity = '', name] = words.flatMap((word) => word.split('='));
  const is = (...names: string[]) =>
    entity.length > 2 && names.some((each) => each.startsWith(entity.toLowerCase()));
  const lines = (all: readonly Description[]) => {
    if (all.length === 0 && name !== undefined)
      refuse(is('jobs', 'jobid') ? 'Invalid job id specified' : `${entity} ${name} not found`);
    return all.map((description) => {
      const parts = description.map((line) =>
        Object.entries(line)
          .map(([key, value]) => `${key}=${value ?? '(null)'}`)
          .join(' '),
      );
      return options.has('oneliner') ? parts.join(' ') : `${parts.join('\n   ')}\n`;
    });
  };
  if (is('hostnames')) return hostsOf(name ?? call.surroundings.env.SLURM_JOB_NODELIST);
  if (is('hostlist')) return [hostsOf(name).join()];
  if (is('configuration')) return configuration((await call.connect()).cluster);
  if (is('nodes')) return lines(await nodes(call, name));
  if (is('partitions')) return lines(await partitions(call, name));
  if (!is('jobs', 'jobid'))
    refuse(`invalid entity "${entity}"; there are job, node, partition, hostnames and config`);
  const jobs = await findJobs(
    call,
    name === undefined
      ? { sinceMs: Date.now() - MIN_JOB_AGE_SECONDS * 1000 }
      : { ids: jobIdsOf([name]), sinceMs: 0 },
  );
  await explainWaiting(call, jobs);
  return jobs.length === 0 && name === undefined
    ? ['No jobs in the system']
    : lines(jobs.map(describeJob));
}

function hostsOf(text: string | undefined): string[] {
  return (text && hostList.read(text)) || refuse(`expected ${hostList.expected}`);
}

function configuration(cluster: string): string[] {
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
    `Configuration data as of ${momentText(Date.now())}`,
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
    { RunTime: durationText(job.elapsedSeconds), TimeLimit: job.timeLimit(durationText) },
    {
      SubmitTime: momentText(submittedAtMs),
      EligibleTime: momentText(request.beginAtMs ?? submittedAtMs),
    },
    {
      StartTime: momentText(job.startMs),
      EndTime: momentText(job.expectedEndMs),
      Deadline: momentText(request.deadlineAtMs, 'N/A'),
    },
    { Partition: job.partition },
    { NodeList: job.nodeList || undefined },
    { BatchHost: job.attempt?.hostname },
    { NumNodes: job.nodes, NumCPUs: job.total('cpus'), NumTasks: job.label('ntasks') ?? 1 },
    { TRES: job.trackedResources },
    { MinMemoryNode: memoryText(job.perNode('mem')) },
    { Command: job.command },
    { WorkDir: request.cwd },
    { Comment: job.label('comment') },
    { StdErr: job.file('stderr') },
    { StdOut: job.file('stdout') },
  ];
}

async function nodes(call: Call, name: string | undefined): Promise<Description[]> {
  const hosts = name === undefined ? undefined : hostsOf(name);
  return (await allNodes(call))
    .filter((node) => hosts?.some((host) => isCalled(node, host)) ?? true)
    .map((node) => [
      { NodeName: node.hostname, MesozooAgentId: node.agentId },
      { CPUAlloc: node.cpus - node.idleCpus, CPUTot: node.cpus },
      { AvailableFeatures: node.features },
      { Gres: node.gres },
      { RealMemory: node.memMiB, AllocMem: node.memMiB - node.freeMemMiB },
      { State: node.state.toUpperCase(), TmpDisk: node.diskMiB },
    ]);
}

async function partitions(call: Call, name: string | undefined): Promise<Description[]> {
  const all = await allNodes(call);
  return (name === undefined ? await allPartitions(call) : [name]).map((partition) => [
    { PartitionName: partition },
    { Default: partition === DEFAULT_PARTITION ? 'YES' : 'NO' },
    { MaxNodes: limits.partsPerTask, MaxTime: 'UNLIMITED' },
    { Nodes: all.map(({ hostname }) => hostname).join() },
    { State: 'UP', TotalCPUs: sumOf(all, ({ cpus }) => cpus), TotalNodes: all.length },
    { DefMemPerNode: 'UNLIMITED', MaxMemPerNode: 'UNLIMITED' },
  ]);
}
