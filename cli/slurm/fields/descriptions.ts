/** What `scontrol show` prints for jobs, nodes and partitions, in Slurm's order and lines. */
import {
  type RoleSettingsView,
  resolveDefaultMemory,
  resolveTimeLimits,
} from '#protocol/cluster/role-api.ts';
import { limits } from '#protocol/core/limits.ts';
import { DEFAULT_PARTITION, SLURM_VERSION } from '../command.ts';
import type { Job } from '../job.ts';
import { type Node, sumNodes } from '../nodes.ts';
import {
  formatHostList,
  formatSlurmDuration,
  formatSlurmMemory,
  formatSlurmTime,
} from '../values.ts';
import {
  formatDependency,
  formatGenericResources,
  formatTrackedResources,
  getEligibleMs,
  getExpectedEndMs,
  getExpectedStartMs,
  getMemoryPerCpuMiB,
  getMinimumSeconds,
  getNice,
  getQos,
  getTasks,
  getUnixAccount,
  listTrackedResources,
} from './job-values.ts';
import { formatNodeResources, listStateFlags } from './node-fields.ts';
import {
  formatElements,
  getCpusPerTask,
  getMinimumCpus,
  getPriority,
  getRestarts,
  getTasksPerNode,
  isBatchJob,
} from './queue-fields.ts';

type Line = Readonly<Record<string, string | number | undefined>>;
/** Lines of `Name=value`. */
export type Description = readonly Line[];

export function describeJob(job: Job): Description {
  const { request, number, taskId } = job.task;
  const { uid = '', gid = '', group = job.user } = getUnixAccount(job);
  const throttle = request.array?.atOnce ?? job.array?.request.array?.atOnce;
  return [
    {
      JobId: job.rawId,
      ...(job.elements && { ArrayJobId: number, ArrayTaskId: formatElements(job) }),
      ...(throttle && { ArrayTaskThrottle: throttle }),
      JobName: job.name,
    },
    { UserId: `${job.user}(${uid})`, GroupId: `${group}(${gid})`, MCS_label: 'N/A' },
    {
      Priority: getPriority(job),
      Nice: getNice(job),
      Account: job.label('account'),
      QOS: getQos(job),
      ...(job.label('wckey') && { WCKey: job.label('wckey') }),
    },
    {
      JobState: job.state,
      Reason: job.reasonText.replaceAll(' ', '_'),
      Dependency: formatDependency(job),
    },
    {
      Requeue: Number(request.requeue !== false),
      Restarts: getRestarts(job),
      BatchFlag: Number(isBatchJob(job)),
      Reboot: 0,
      ExitCode: job.exitCode,
    },
    ...describeTimes(job),
    ...describeResources(job),
    { Command: job.getCommand() },
    { WorkDir: request.cwd },
    ...describeIfSet('Comment', job.label('comment')),
    { StdErr: job.file('stderr') },
    { StdIn: job.label('input') ?? '/dev/null' },
    { StdOut: job.file('stdout') },
    { Power: '' },
    ...describeIfSet('TresPerJob', formatGenericResources(job, 'job')),
    ...describeIfSet('TresPerNode', formatGenericResources(job, 'node')),
    ...describeIfSet('TresPerTask', formatGenericResources(job, 'task')),
    { MesozooTaskId: taskId },
  ];
}

function describeTimes(job: Job): Description {
  const { request, submittedAtMs, history } = job.task;
  const eligible = formatSlurmTime(getEligibleMs(job));
  const minimumSeconds = getMinimumSeconds(job);
  return [
    {
      RunTime: formatSlurmDuration(job.elapsedSeconds),
      TimeLimit: job.timeLimit(formatSlurmDuration),
      TimeMin: minimumSeconds > 0 ? formatSlurmDuration(minimumSeconds) : 'N/A',
    },
    { SubmitTime: formatSlurmTime(submittedAtMs), EligibleTime: eligible },
    { AccrueTime: eligible },
    {
      StartTime: formatSlurmTime(getExpectedStartMs(job)),
      EndTime: formatSlurmTime(getExpectedEndMs(job)),
      Deadline: formatSlurmTime(request.deadlineAtMs, 'N/A'),
    },
    {
      SuspendTime: formatSlurmTime(job.attempt?.suspendedAtMs, 'None'),
      SecsPreSuspend: job.state === 'SUSPENDED' ? job.elapsedSeconds : 0,
      LastSchedEval: formatSlurmTime(history.at(-1)?.atMs),
      Scheduler: 'Main',
    },
  ];
}

function describeResources(job: Job): Description {
  const { resources, exclusive } = job.task.request;
  const perCpuMiB = getMemoryPerCpuMiB(job);
  return [
    { Partition: job.partition, 'AllocNode:Sid': undefined },
    { ReqNodeList: job.label('nodelist'), ExcNodeList: job.label('exclude') },
    { NodeList: job.nodeList },
    ...describeIfSet('BatchHost', job.agents[0]?.hostname),
    {
      NumNodes: job.nodes,
      NumCPUs: job.total('cpus'),
      NumTasks: getTasks(job),
      'CPUs/Task': getCpusPerTask(job),
      'ReqB:S:C:T': '0:0:*:*',
    },
    { TRES: formatTrackedResources(listTrackedResources(job)) },
    { 'Socks/Node': '*', 'NtasksPerN:B:S:C': `${getTasksPerNode(job)}:0:*:*`, CoreSpec: '*' },
    {
      MinCPUsNode: getMinimumCpus(job),
      [perCpuMiB ? 'MinMemoryCPU' : 'MinMemoryNode']: formatSlurmMemory(
        perCpuMiB ?? job.perNode('mem'),
      ),
      MinTmpDiskNode: formatSlurmMemory(resources.disk),
    },
    { Features: job.label('constraint'), DelayBoot: '00:00:00' },
    {
      OverSubscribe: exclusive ? 'NO' : 'OK',
      Contiguous: 0,
      Licenses: undefined,
      Network: undefined,
    },
  ];
}

export function describeNode(node: Node, partitions: readonly string[]): Description {
  const { hostname, cpus, memMiB, freeMemMiB } = node;
  return [
    { NodeName: hostname, CoresPerSocket: 1, MesozooAgentId: node.agentId },
    { CPUAlloc: cpus - node.idleCpus, CPUEfctv: cpus, CPUTot: cpus, CPULoad: 'N/A' },
    { AvailableFeatures: node.features },
    { ActiveFeatures: node.features },
    { Gres: node.gres },
    { NodeAddr: node.address, NodeHostName: node.host, Version: SLURM_VERSION },
    {
      RealMemory: memMiB,
      AllocMem: memMiB - freeMemMiB,
      FreeMem: freeMemMiB,
      Sockets: cpus,
      Boards: 1,
    },
    {
      State: listStateFlags(node).join('+').toUpperCase(),
      ThreadsPerCore: 1,
      TmpDisk: node.diskMiB,
      Weight: 1,
    },
    { Partitions: partitions.join() },
    { CfgTRES: formatNodeResources(node, 'total') },
    { AllocTRES: formatNodeResources(node, 'used') },
    ...describeIfSet('Reason', node.reason),
  ];
}

export function describePartition(
  partition: string,
  nodes: readonly Node[],
  getSettings: (role: string) => RoleSettingsView | undefined,
): Description {
  const { defaultSeconds, longest } = resolveTimeLimits(partition, getSettings);
  const perCpuMiB = resolveDefaultMemory(partition, getSettings);
  return [
    { PartitionName: partition },
    { AllowGroups: 'ALL', AllowAccounts: 'ALL', AllowQos: 'ALL' },
    { AllocNodes: 'ALL', Default: partition === DEFAULT_PARTITION ? 'YES' : 'NO', QoS: 'N/A' },
    { DefaultTime: defaultSeconds ? formatSlurmDuration(defaultSeconds) : 'NONE', Hidden: 'NO' },
    {
      MaxNodes: limits.ranksPerTask,
      MaxTime: longest ? formatSlurmDuration(longest.seconds) : 'UNLIMITED',
      MinNodes: 0,
      MaxCPUsPerNode: 'UNLIMITED',
    },
    { Nodes: formatHostList(nodes.map(({ hostname }) => hostname)) },
    { State: 'UP', TotalCPUs: sumNodes(nodes, ({ cpus }) => cpus), TotalNodes: nodes.length },
    {
      [perCpuMiB ? 'DefMemPerCPU' : 'DefMemPerNode']: perCpuMiB ?? 'UNLIMITED',
      MaxMemPerNode: 'UNLIMITED',
    },
  ];
}

function describeIfSet(name: string, value: string | undefined): Description {
  return value ? [{ [name]: value }] : [];
}
