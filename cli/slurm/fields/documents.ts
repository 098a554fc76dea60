/** What `--json` and `--yaml` print: the objects of Slurm's REST API, version 0.0.38. */

import { SLURM_VERSION } from '../command.ts';
import type { Options } from '../getopt.ts';
import type { Job } from '../job.ts';
import type { Node } from '../nodes.ts';
import { getDerivedExitCode, type JobStep } from '../records/job-steps.ts';
import {
  formatDependency,
  formatGenericResources,
  formatTrackedResources,
  getAccountedExitCode,
  getEligibleMs,
  getExpectedEndMs,
  getExpectedStartMs,
  getMemoryPerCpuMiB,
  getMinimumSeconds,
  getNice,
  getQos,
  getSignalName,
  getTasks,
  getUnixAccount,
  getWaitStatus,
  listTrackedResources,
} from './job-values.ts';
import { formatNodeResources, listStateFlags } from './node-fields.ts';
import {
  formatElements,
  getMinimumCpus,
  getPriority,
  getRestarts,
  getTasksPerNode,
  isBatchJob,
} from './queue-fields.ts';
import { getLayout, listStepResources } from './step-fields.ts';

export const DOCUMENT_OPTIONS = 'json yaml';
const resourceIds: Readonly<Record<string, number>> = {
  cpu: 1,
  mem: 2,
  node: 4,
  billing: 5,
  'gres/gpu': 1001,
};

export function wantsDocument(options: Options): boolean {
  return options.last('json', 'yaml') !== undefined;
}

export async function formatDocument(
  options: Options,
  api: 'controller' | 'database',
  content: object,
): Promise<string[]> {
  const [major, minor, micro] = SLURM_VERSION.split('.').map(Number);
  const plugin =
    api === 'controller'
      ? { type: 'openapi/v0.0.38', name: 'Slurm OpenAPI v0.0.38' }
      : { type: 'openapi/dbv0.0.38', name: 'Slurm OpenAPI DB v0.0.38' };
  const document = {
    meta: { plugin, Slurm: { version: { major, micro, minor }, release: SLURM_VERSION } },
    errors: [],
    ...content,
  };
  if (options.last('json', 'yaml')?.name === 'json') return [JSON.stringify(document, null, 2)];
  const { stringify } = await import('yaml');
  return [stringify(document, { version: '1.1', aliasDuplicateObjects: false }).trimEnd()];
}

/**
 * A job as squeue describes it. An element of an array that sbatch has not submitted has a `rawId`
 * such as `12_3`. `job_id` must be a number, so it is then that of the array.
 */
export function describeQueuedJob(job: Job, cluster: string): object {
  const { request, number, submittedAtMs, history } = job.task;
  const { uid = null, gid = null, group = '' } = getUnixAccount(job);
  const resources = formatTrackedResources(listTrackedResources(job));
  const index = getIndex(job);
  const memoryPerCpuMiB = getMemoryPerCpuMiB(job) ?? null;
  return {
    ...fill(
      '',
      `admin_comment batch_features burst_buffer burst_buffer_state cluster_features container cpus_per_tres
      federation_origin federation_siblings_active federation_siblings_viable het_job_id_set licenses mcs_label
      memory_per_tres prefer resv_name state_description system_comment tres_bind tres_freq tres_per_socket`,
    ),
    ...fill(
      0,
      `association_id delay_boot derived_exit_code het_job_id het_job_offset max_cpus max_nodes pre_sus_time
      preempt_time resize_time sockets_per_board suspend_time tasks_per_board`,
    ),
    ...fill(
      null,
      `core_spec cores_per_socket cpu_frequency_governor cpu_frequency_maximum cpu_frequency_minimum
      profile sockets_per_node tasks_per_core tasks_per_socket thread_spec threads_per_core`,
    ),
    ...fill(false, 'contiguous reboot'),
    ...fill([], 'flags gres_detail show_flags'),
    job_id: Number(job.rawId) || number,
    name: job.name,
    job_state: job.state,
    state_reason: job.reason,
    exit_code: getWaitStatus(job.exitCode),
    array_job_id: job.elements === undefined ? 0 : number,
    array_task_id: index,
    array_task_string: index === null ? (formatElements(job) ?? '') : '',
    array_max_tasks: request.array?.atOnce ?? 0,
    cluster,
    partition: job.partition,
    account: job.label('account') ?? '',
    comment: job.label('comment') ?? '',
    wckey: job.label('wckey') ?? '',
    qos: getQos(job),
    dependency: formatDependency(job) ?? '',
    priority: getPriority(job),
    nice: getNice(job) || null,
    user_name: job.user,
    user_id: uid,
    group_name: group,
    group_id: gid,
    command: job.getCommand() === '(null)' ? '' : job.getCommand(),
    current_working_directory: request.cwd ?? '',
    standard_input: job.label('input') ?? '/dev/null',
    standard_output: job.file('stdout') ?? '',
    standard_error: job.file('stderr') ?? '',
    batch_flag: isBatchJob(job),
    batch_host: job.agents[0]?.hostname ?? '',
    requeue: request.requeue !== false,
    restart_cnt: getRestarts(job),
    nodes: job.nodeList,
    node_count: job.nodes,
    required_nodes: job.label('nodelist') ?? '',
    excluded_nodes: job.label('exclude') ?? '',
    features: job.label('constraint') ?? '',
    shared: request.exclusive ? 'none' : null,
    cpus: job.total('cpus'),
    cpus_per_task: Number(job.label('cpus-per-task')) || null,
    minimum_cpus_per_node: getMinimumCpus(job),
    minimum_tmp_disk_per_node: request.resources.disk,
    tasks: getTasks(job),
    tasks_per_node: getTasksPerNode(job),
    memory_per_cpu: memoryPerCpuMiB,
    memory_per_node: memoryPerCpuMiB === null ? job.perNode('mem') : null,
    tres_per_job: formatGenericResources(job, 'job') ?? '',
    tres_per_node: formatGenericResources(job, 'node') ?? '',
    tres_per_task: formatGenericResources(job, 'task') ?? '',
    tres_req_str: resources,
    tres_alloc_str: job.attempt ? resources : '',
    billable_tres: job.attempt ? job.total('cpus') : null,
    ...(job.attempt && { job_resources: describeAllocation(job) }),
    time_limit: getLimitMinutes(job),
    time_minimum: Math.ceil(getMinimumSeconds(job) / 60),
    submit_time: toSeconds(submittedAtMs),
    eligible_time: toSeconds(getEligibleMs(job)),
    accrue_time: toSeconds(getEligibleMs(job)),
    start_time: toSeconds(getExpectedStartMs(job)),
    end_time: toSeconds(getExpectedEndMs(job)),
    deadline: toSeconds(request.deadlineAtMs),
    last_sched_evaluation: toSeconds(history.at(-1)?.atMs),
  };
}

function describeAllocation(job: Job): object {
  return {
    nodes: job.nodeList,
    allocated_cpus: job.total('cpus'),
    allocated_hosts: job.nodes,
    allocated_nodes: job.agents.map(({ hostname }) => ({
      sockets: {},
      nodename: hostname,
      cpus_used: Math.ceil(job.perNode('cpus')),
      memory_used: job.perNode('mem'),
      memory_allocated: job.perNode('mem'),
    })),
  };
}

/** A job as sacct describes it. */
export function describeAccountedJob(
  job: Job,
  cluster: string,
  steps: readonly JobStep[] = [],
): object {
  const { request, number, submittedAtMs } = job.task;
  const account = job.label('account') ?? null;
  const index = getIndex(job);
  const resources = describeResources(listTrackedResources(job));
  return {
    job_id: Number(job.rawId) || number,
    name: job.name,
    state: { current: job.state, reason: job.attempt ? 'None' : job.reason },
    exit_code: describeExit(getAccountedExitCode(job)),
    derived_exit_code: describeExit(getDerivedExitCode(job)),
    array: {
      job_id: job.elements === undefined ? 0 : number,
      limits: { max: { running: { tasks: request.array?.atOnce ?? 0 } } },
      task: index === null ? (formatElements(job) ?? null) : null,
      task_id: index,
    },
    cluster,
    partition: job.partition,
    account,
    association: { account, cluster, partition: null, user: job.user },
    user: job.user,
    group: getUnixAccount(job).group ?? null,
    comment: { administrator: null, job: job.label('comment') ?? null, system: null },
    constraints: job.label('constraint') ?? '',
    wckey: { wckey: job.label('wckey') ?? '', flags: [] },
    qos: getQos(job),
    priority: getPriority(job),
    working_directory: request.cwd ?? null,
    nodes: job.nodeList || 'None assigned',
    allocation_nodes: job.agents.length,
    required: { CPUs: job.total('cpus'), memory: getMemoryPerCpuMiB(job) ?? job.perNode('mem') },
    tres: { allocated: job.attempt ? resources : [], requested: resources },
    time: {
      submission: toSeconds(submittedAtMs),
      eligible: toSeconds(getEligibleMs(job)),
      start: toSeconds(job.startMs ?? job.endMs),
      end: toSeconds(job.endMs),
      elapsed: job.elapsedSeconds,
      suspended: Math.floor(job.suspendedMs / 1000),
      limit: getLimitMinutes(job),
      total: describeCpuTime(job.attempt?.used?.cpuSeconds),
      user: describeCpuTime(),
      system: describeCpuTime(),
    },
    steps: steps.map(describeAccountedStep),
    flags: [],
    het: { job_id: 0, job_offset: null },
    mcs: { label: '' },
    reservation: { id: 0, name: 0 },
    ...fill(null, 'container kill_request_user'),
  };
}

function describeAccountedStep(step: JobStep): object {
  const { record, agents } = step;
  return {
    step: { job_id: step.task.number, het: { component: null }, id: step.step, name: step.name },
    state: step.state,
    exit_code: describeExit(step.exitCode),
    nodes: {
      list: agents.map(({ hostname }) => hostname),
      count: step.nodes,
      range: step.nodeList,
    },
    tasks: { count: getTasks(step) },
    task: { distribution: getLayout(step) },
    tres: { allocated: describeResources(listStepResources(step)) },
    time: {
      start: toSeconds(step.startMs),
      end: toSeconds(step.endMs),
      elapsed: step.elapsedSeconds,
      suspended: Math.floor(step.suspendedMs / 1000),
      total: describeCpuTime(step.attempt?.used?.cpuSeconds),
      user: describeCpuTime((record?.userMs ?? 0) / 1000),
      system: describeCpuTime((record?.systemMs ?? 0) / 1000),
    },
    ...fill(null, 'pid kill_request_user'),
  };
}

function describeResources(resources: readonly [name: string, amount: number][]): object[] {
  return resources.map(([resource, count]) => {
    const [type, name = null] = resource.split('/');
    return { type, name, id: resourceIds[resource], count };
  });
}

function describeCpuTime(seconds = 0): object {
  return { seconds: Math.floor(seconds), microseconds: Math.floor((seconds % 1) * 1e6) };
}

function describeExit(exitCode: string): object {
  const [code = 0, signal = 0] = exitCode.split(':').map(Number);
  if (signal === 0) return { status: code === 0 ? 'SUCCESS' : 'ERROR', return_code: code };
  return {
    status: 'SIGNALED',
    return_code: null,
    signal: { signal_id: signal, name: getSignalName(signal) ?? '' },
  };
}

export function describeNode(node: Node, partitions: readonly string[]): object {
  const { hostname, cpus, idleCpus, memMiB, freeMemMiB, features = '' } = node;
  const [state, ...flags] = listStateFlags(node);
  return {
    ...fill(
      '',
      'architecture burstbuffer_network_address comment extra mcs_label operating_system',
    ),
    ...fill(0, 'boot_time cpu_binding cpu_load last_busy port slurmd_start_time'),
    ...fill(1, 'boards cores threads weight'),
    ...fill(null, 'owner reason_set_by_user'),
    ...fill(hostname, 'name hostname'),
    address: node.address,
    ...fill(features, 'features active_features'),
    ...fill(cpus, 'cpus sockets'),
    state,
    state_flags: flags.map((flag) => flag.toUpperCase()),
    next_state_after_reboot: 'invalid',
    next_state_after_reboot_flags: [],
    reason: node.reason ?? '',
    reason_changed_at: toSeconds(node.drainedAtMs),
    partitions,
    alloc_cpus: cpus - idleCpus,
    idle_cpus: idleCpus,
    real_memory: memMiB,
    alloc_memory: memMiB - freeMemMiB,
    free_memory: freeMemMiB,
    temporary_disk: node.diskMiB,
    gres: node.gres ?? '',
    gres_used: node.usedGres ?? '',
    gres_drained: 'N/A',
    tres: formatNodeResources(node, 'total'),
    tres_used: formatNodeResources(node, 'used') || null,
    tres_weighted: cpus - idleCpus,
    slurmd_version: SLURM_VERSION,
  };
}

/** Returns an object in which all the whitespace-separated keys have one value. */
function fill(value: unknown, keys: string): object {
  return Object.fromEntries(keys.split(/\s+/).map((key) => [key, value]));
}

function getIndex({ elements = '' }: Job): number | null {
  return /^\d+$/.test(elements) ? Number(elements) : null;
}

function getLimitMinutes({ task: { request } }: Job): number | null {
  return request.timeoutSeconds === undefined ? null : Math.ceil(request.timeoutSeconds / 60);
}

function toSeconds(atMs = 0): number {
  return Math.floor(atMs / 1000);
}
