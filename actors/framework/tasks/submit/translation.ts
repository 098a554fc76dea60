/**
 * A task request says two things at once: what is to run, and when and where. Here it is turned into the two, in the
 * words in which every framework says them to the master.
 */

import { machineOf } from '../../../../protocol/agents/agent-ids.ts';
import type { AgentId } from '../../../../protocol/core/ids.ts';
import { EVERYWHERE } from '../../../../protocol/frameworks/constraints.ts';
import type { Offer } from '../../../../protocol/frameworks/framework-api.ts';
import { toMesos } from '../../../../protocol/resources/entries.ts';
import { NOTHING } from '../../../../protocol/resources/resources.ts';
import { DEFAULT_CPUS } from '../../../../protocol/resources/unnamed.ts';
import {
  containerConstraints,
  portCountOf,
} from '../../../../protocol/tasks/spec/container-request.ts';
import { UNLIMITED } from '../../../../protocol/tasks/spec/task-limits.ts';
import type { TaskRequest } from '../../../../protocol/tasks/task-request.ts';
import { MISSING_DIRECTORY } from '../../../shared/scheduler/bundled.ts';
import type { RequestInput, TaskInfoInput } from '../../sdk/scheduler.ts';
import { taskInfo } from '../../sdk/task-info.ts';
import { outputFilesOf } from '../files/file-names.ts';
import { promisedBy } from '../files/files.ts';
import { type Gang, isGang } from '../model/parts.ts';
import { type Attempt, submittedAs, type Task } from '../model/task.ts';

/** `rank`: which part of a gang. `inputs`: it gets files of others. */
export function whatRuns(
  task: Task,
  attempt: Attempt,
  offer: Offer,
  rank: number,
  inputs = false,
): TaskInfoInput {
  const { name, command, argv, env, user, cwd, umask } = task.request;
  const { image, sandbox, container } = task.request;
  const { killGraceSeconds, timeoutSeconds } = task.request;
  const { attemptId, resources } = attempt.parts?.[rank] ?? attempt;
  // Only the first part of a gang: there is one client, and it has one input.
  const { stdin, terminal } = rank === 0 ? task.request : {};
  const { sealed, secretsId } = submittedAs(task).brought ?? {};
  const run = { number: task.order, request: task.request, attempt, rank };
  return taskInfo({
    output: outputFilesOf(run),
    uris: task.request.uris,
    makes: promisedBy(task, run),
    inputs,
    volumes: task.request.volumes,
    stdin,
    terminal,
    image,
    sandbox,
    container,
    timeoutWarning: task.request.timeoutWarning,
    id: attemptId,
    name,
    on: offer,
    resources,
    command,
    argv,
    user,
    limits: limitsOf(task.request),
    healthCheck: task.request.healthCheck,
    readinessCheck: task.request.readinessCheck,
    env: {
      ...env,
      MESOZOO_TASK_NUMBER: String(task.order),
      ...(task.attempts > 1 && { MESOZOO_RESTARTS: String(task.attempts - 1) }),
      ...(isGang(attempt) && variablesOf(attempt, rank)),
    },
    killGraceSeconds,
    timeoutSeconds,
    cwd,
    umask,
    sealed,
    secretsId,
  });
}

/** Memory that was not named is booked, but is no limit. */
function limitsOf({ resources, limits }: TaskRequest): TaskRequest['limits'] {
  return resources.mem === undefined ? { ...limits, mem: limits?.mem ?? UNLIMITED } : limits;
}

/** `directoryAgents`: the only ones that have the directory in which it starts. */
export function whenAndWhere(
  { request, owner }: Pick<Task, 'request' | 'owner'>,
  directoryAgents?: readonly AgentId[],
): RequestInput {
  const { resources, queue, priority, placement, name, gang, singleton, cwd = '' } = request;
  const constraints = [...containerConstraints(request), ...request.constraints];
  if (singleton) constraints.push({ attribute: EVERYWHERE, unique: true });
  if (directoryAgents !== undefined)
    constraints.push({
      attribute: 'agentId',
      in: [...directoryAgents],
      because: missingDirectory(cwd),
    });
  // What is booked is never above a limit.
  const { cpus: cpusMax = UNLIMITED, mem: memMax = UNLIMITED } = request.limits ?? {};
  const cpus = resources.cpus ?? Math.min(DEFAULT_CPUS, Number(cpusMax));
  const mem = resources.mem ?? (memMax === UNLIMITED ? 0 : memMax);
  const unnamed = { cpus: resources.cpus === undefined, mem: resources.mem === undefined };
  return {
    resources: toMesos({ ...NOTHING, ...resources, cpus, mem, ports: [] }),
    unnamed: unnamed.cpus || unnamed.mem ? unnamed : undefined,
    port_count: portCountOf(request),
    // One of before there were roles may be none: then it is the default one.
    queue,
    priority,
    constraints,
    user: owner,
    account: request.user,
    kind: name,
    volumes: request.volumes?.map((one) => one.name),
    placement,
    exclusive: request.exclusive,
    gang: gang && { parts: gang.parts, perAgent: gang.perAgent },
  };
}

/** Said of an agent. */
export function missingDirectory(path: string): string {
  return `${MISSING_DIRECTORY} ${path}`;
}

/** By which a part finds the others: hosts by rank, one for each part, also where several share one. */
function variablesOf({ parts }: Gang, rank: number): Readonly<Record<string, string>> {
  return {
    MESOZOO_RANK: String(rank),
    MESOZOO_PARTS: String(parts.length),
    MESOZOO_HOSTS: parts.map(({ hostname }) => hostname).join(','),
    // There the first part has no login with which to ask for them.
    ...(machineOf(parts[0]!.agentId) !== undefined && {
      MESOZOO_PART_PORTS: parts
        .map(({ resources }) => resources.ports.map((range) => range.join('-')).join(','))
        .join(';'),
    }),
  };
}
