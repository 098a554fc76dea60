/**
 * Translates a task request for the master: into a resource request (when and where to run), and
 * into a `TaskInfo` (what to run).
 */

import { parseJoinedHost } from '#protocol/agents/agent-ids.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import type { ResourcesRequest, TaskInfo } from '#protocol/frameworks/framework-api.ts';
import { type Constraint, EVERYWHERE, toGroupKind } from '#protocol/resources/constraints.ts';
import { DEFAULT_CPUS } from '#protocol/resources/defaults.ts';
import { toMesos } from '#protocol/resources/mesos-resources.ts';
import { standardNames } from '#protocol/resources/names.ts';
import { NOTHING, type Resources } from '#protocol/resources/resources.ts';
import { getHostDirectory, SOURCE_VARIABLE, toLaunchSource } from '#protocol/sources/fields.ts';
import { containerConstraints, countPorts } from '#protocol/tasks/spec/container-request.ts';
import {
  buildMpiArgv,
  MPI_GUARD_VARIABLES,
  needsMpiGuard,
  STEP_PORTS,
} from '#protocol/tasks/spec/mpi.ts';
import { listSecretVariables } from '#protocol/tasks/spec/named-secrets.ts';
import { UNLIMITED } from '#protocol/tasks/spec/task-limits.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import { taskInfo } from '../../sdk/task-info.ts';
import { resolveOutputFiles } from '../files/file-names.ts';
import { declareArtifacts } from '../files/files.ts';
import {
  type Attempt,
  type Gang,
  getElementNumber,
  getSubmittedTask,
  isGang,
  type Task,
} from '../model/task.ts';

/**
 * Builds the `TaskInfo` for one rank of the current attempt. `inputs` is true if the task receives
 * artifacts of its dependencies. A new leader builds it again from the task's record.
 */
export function toTaskInfo(task: Task, rank: number, inputs: boolean): TaskInfo {
  const { request } = task;
  const attempt = task.attempt!;
  const { attemptId, agentId, resources } = attempt.ranks?.[rank] ?? attempt;
  // Only rank 0 of a gang gets the client's input.
  const { stdin, terminal } = rank === 0 ? request : {};
  const { sealed, secretsId } = getSubmittedTask(task).payload ?? {};
  const elementNumber = getElementNumber(task);
  const run = { number: task.order, elementNumber, request, attempt, rank };
  const info = taskInfo({
    // The execution fields pass through unchanged, except for those overridden below.
    ...request,
    ...(request.gang?.mpi && {
      argv: buildMpiArgv(request.argv ?? ['/bin/sh', '-c', request.command!]),
    }),
    id: attemptId,
    on: { agent_id: { value: agentId } },
    resources,
    labels: undefined,
    cwd: getHostDirectory(request),
    launchSource: toLaunchSource(request, task.owner),
    output: resolveOutputFiles(run),
    artifacts: declareArtifacts(task, run),
    inputs,
    stdin,
    terminal,
    sealed,
    secretsId,
    limits: resolveLimits(request),
    env: {
      ...(needsMpiGuard(request) && MPI_GUARD_VARIABLES),
      ...buildTraceVariables(task),
      ...request.env,
      MESOZOO_TASK_NUMBER: String(task.order),
      ...(request.source && { [SOURCE_VARIABLE]: request.source }),
      ...(elementNumber && { MESOZOO_ELEMENT_NUMBER: String(elementNumber) }),
      ...buildChangeVariables(task),
      ...(task.restarts && task.attempts > 1 && { MESOZOO_RESTARTS: String(task.restarts) }),
      ...buildNodeVariables(attempt.ranks ?? [attempt], rank),
      ...(isGang(attempt) && buildGangVariables(attempt, rank, request)),
    },
  }) as TaskInfo;
  return attempt.series === undefined ? info : { ...info, series: attempt.series };
}

/** Leaves out what the request sets itself, also in `sealedEnv` or `secrets`. */
function buildTraceVariables(task: Task): Readonly<Record<string, string>> | undefined {
  const { trace, payload, request } = getSubmittedTask(task);
  if (trace === undefined) return undefined;
  const isSet = (name: string) =>
    name in request.env ||
    payload?.variables.includes(name) ||
    payload?.secrets?.includes(name) ||
    listSecretVariables(request).includes(name);
  if (isSet('TRACEPARENT')) return undefined;
  const { traceparent, tracestate } = trace;
  return {
    TRACEPARENT: traceparent,
    ...(tracestate !== undefined && !isSet('TRACESTATE') && { TRACESTATE: tracestate }),
  };
}

type AgentNames = Pick<Attempt, 'hostname' | 'machineName' | 'nodeName'>;

/** Returns undefined if the node names are the machines' hostnames. */
function buildNodeVariables(ranks: readonly AgentNames[], rank: number) {
  if (ranks.every(({ nodeName }) => nodeName === undefined)) return undefined;
  const names = ranks.map((one) => one.nodeName ?? one.machineName ?? one.hostname);
  return { MESOZOO_NODE: names[rank]!, MESOZOO_NODES: names.join() };
}

/** Tells a command that was built for the submitted request which values were changed since. */
function buildChangeVariables(task: Task): Readonly<Record<string, string>> | undefined {
  const from = getSubmittedTask(task).changed?.from ?? task.changed?.from;
  if (from === undefined) return undefined;
  const select = ({ name, queue, resources: { cpus, mem }, memMiBPerCpu }: TaskRequest) => ({
    NAME: name,
    QUEUE: queue,
    CPUS: cpus,
    // Memory that comes from a role's default per cpu is left out. Slurm's steps would take it for
    // the job's --mem, and each would claim all of it.
    MEM: memMiBPerCpu === undefined ? mem : undefined,
  });
  const before: Readonly<Record<string, unknown>> = select(from);
  return Object.fromEntries(
    Object.entries(select(task.request))
      .filter(([field, value]) => value !== before[field])
      .map(([field, value]) => [`MESOZOO_CHANGED_${field}`, String(value)]),
  );
}

/** If the request does not specify memory, a default amount is allocated but not enforced. */
function resolveLimits({ resources, limits }: TaskRequest): TaskRequest['limits'] {
  return resources.mem === undefined ? { ...limits, mem: limits?.mem ?? UNLIMITED } : limits;
}

/**
 * Builds the resource request. `directoryAgents` restricts it to the agents that have the working
 * directory.
 */
export function toResourceRequest(
  { request, owner, element }: Pick<Task, 'request' | 'owner' | 'element'>,
  directoryAgents?: readonly AgentId[],
): ResourcesRequest {
  const { resources, queue, priority, placement, name, gang, singleton, cwd = '' } = request;
  const constraints: Constraint[] = [...containerConstraints(request), ...request.constraints];
  if (singleton) constraints.push({ attribute: EVERYWHERE, unique: true });
  if (directoryAgents !== undefined)
    constraints.push({
      attribute: 'agentId',
      in: directoryAgents as AgentId[],
      requirement: 'directory',
      because: formatMissingDirectory(cwd),
    });
  // A default allocation must not exceed the task's limit.
  const { cpus: cpusMax = UNLIMITED, mem: memMax = UNLIMITED } = request.limits ?? {};
  const cpus = resources.cpus ?? Math.min(DEFAULT_CPUS, Number(cpusMax));
  const mem = resources.mem ?? (memMax === UNLIMITED ? 0 : memMax);
  return {
    resources: toMesos(toAmounts(resources, cpus, mem)) as ResourcesRequest['resources'],
    unnamed: getUnnamed(resources),
    port_count: gang?.mpi ? STEP_PORTS : countPorts(request),
    queue,
    priority,
    // The allocator keeps the list, so the task's own is used if nothing was added.
    constraints:
      constraints.length === request.constraints.length ? request.constraints : constraints,
    user: owner,
    account: request.user,
    // A singleton runs only while no other task of its name does. The elements of one array form a
    // group, so that they do not keep each other from running.
    kind: singleton && element ? toGroupKind(name, element.array.order) : name,
    volumes: request.volumes?.map((one) => one.name),
    placement,
    exclusive: request.exclusive,
    time_limit_seconds: request.timeoutSeconds,
    gang: gang && { ranks: gang.ranks, perAgent: gang.perAgent },
  };
}

/** Shared by all requests, because the allocator keeps them. */
const UNNAMED = {
  cpus: { cpus: true, mem: false },
  mem: { cpus: false, mem: true },
  both: { cpus: true, mem: true },
} as const;

function getUnnamed({ cpus, mem }: TaskRequest['resources']): ResourcesRequest['unnamed'] {
  if (cpus === undefined) return mem === undefined ? UNNAMED.both : UNNAMED.cpus;
  return mem === undefined ? UNNAMED.mem : undefined;
}

/** Avoids object spreads, which are slow: a new leader does this for every queued task. */
function toAmounts(requested: TaskRequest['resources'], cpus: number, mem: number): Resources {
  const { disk = 0, gpus = 0 } = requested;
  const amounts: Record<string, unknown> = { cpus, mem, disk, gpus, ports: NOTHING.ports };
  for (const name in requested) if (!standardNames.has(name)) amounts[name] = requested[name];
  return amounts as Resources;
}

/** The reason given for an agent that lacks the working directory, or has not answered. */
export function formatMissingDirectory(path: string): string {
  return `it is not known to share the directory ${path}`;
}

/**
 * Returns the variables by which ranks find each other. MESOZOO_HOSTS has one entry per rank, even
 * if ranks share a host.
 */
function buildGangVariables(
  { ranks }: Gang,
  rank: number,
  { gang }: TaskRequest,
): Readonly<Record<string, string>> {
  return {
    MESOZOO_RANK: String(rank),
    MESOZOO_RANKS: String(ranks.length),
    MESOZOO_HOSTS: ranks.map(({ machineName, hostname }) => machineName ?? hostname).join(','),
    // On a joined host, or without its submitter's environment, rank 0 has no credentials to query
    // the ports of the other ranks.
    ...((gang?.mpi || parseJoinedHost(ranks[0]!.agentId) !== undefined) && {
      MESOZOO_RANK_PORTS: ranks
        .map(({ resources }) => resources.ports.map((range) => range.join('-')).join(','))
        .join(';'),
    }),
  };
}
