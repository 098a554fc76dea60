/**
 * Locates the files of tasks and signs grants to read them. The files themselves never pass through
 * the master (docs/design/agents.md#transfers-between-agents).
 */

import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import type { Clock } from '#actors/ports/actor.ts';
import type { Seal } from '#actors/shared/auth/seal.ts';
import { toHolder } from '#actors/shared/auth/shared-limit.ts';
import { parseJoinedHost } from '#protocol/agents/agent-ids.ts';
import { encodeAccount, parseRequestedAccount } from '#protocol/auth/accounts.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { parseInboxHost, type Subjects } from '#protocol/nats/subjects.ts';
import { IndexSet, parseIndices } from '#protocol/tasks/arrays/index-ranges.ts';
import type { FileAccess, Granted, InputSource } from '#protocol/tasks/spec/task-files.ts';
import type { DeclaredArtifacts } from '#protocol/tasks/spec/task-info.ts';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import {
  type Dependency,
  normalizeDependencies,
  SAME_ELEMENT,
} from '#protocol/tasks/task-request.ts';
import type { ExecutionView } from '#protocol/tasks/task-views.ts';
import type { ArrayArtifacts } from '../model/array-progress.ts';
import { getSubmittedTask, type Task } from '../model/task.ts';
import type { TaskStore } from '../store/task-store.ts';
import { expandFileName, type RankRun, resolveOutputFiles } from './file-names.ts';

export interface GrantDeps {
  readonly clock: Clock;
  readonly seal: Seal;
  readonly subjects: Subjects;
  readonly getCaller: BundledDeps['getCaller'];
  readonly getAccount: BundledDeps['getAccount'];
  readonly getCredentialVersion: BundledDeps['getCredentialVersion'];
  readonly getVolumeId: BundledDeps['getVolumeId'];
}

const PAGE_BYTES = 256 * 1024;

/** Grants the user `name` access to the task's directory and volumes. Throws NO_OUTPUT or BAD_REQUEST. */
export function grantTaskFiles(
  deps: GrantDeps,
  task: Task,
  rank: number,
  name: string,
): FileAccess {
  const { id, request, attempt, order: number } = task;
  if (task.array !== undefined)
    throw new MesozooError(
      'BAD_REQUEST',
      `task ${id} is an array: specify an element, ${id}_${task.array.elements.at(0)}`,
    );
  if (attempt === undefined)
    throw new MesozooError('NO_OUTPUT', `task ${id} has not started, so it has no files`);
  const rankAttempt = (attempt.ranks ?? [attempt])[rank];
  if (rankAttempt === undefined)
    throw new MesozooError('BAD_REQUEST', `rank: task ${id} has no rank ${rank}`);
  const account = parseRequestedAccount(request.user, task.owner, deps.getAccount(task.owner));
  const { account: user, isUid } = encodeAccount(account);
  const grantee = { ...describeGrantee(deps, name), asOperator: name !== task.owner };
  return signGrant(deps, [rankAttempt.agentId, rankAttempt.machineName ?? rankAttempt.hostname], {
    to: 'attempt',
    attemptId: rankAttempt.attemptId,
    user,
    isUid,
    ...(request.source === undefined
      ? { directory: request.cwd }
      : { sourceDirectory: request.cwd ?? '.' }),
    volumes: request.volumes?.flatMap(({ name: volume, path = volume }) => {
      const volumeId = deps.getVolumeId(volume, task.owner);
      // The volume no longer exists, for example because it was removed after the task had ended.
      return volumeId === undefined ? [] : [{ id: volumeId, path }];
    }),
    output: resolveOutputFiles({ number, request, attempt, rank }),
    ...(name !== LOCAL_USER && { grantee }),
  });
}

/** Grants the user `name`, who may control the task, access to the stdout and stderr of an attempt. */
export function grantOutput(
  deps: GrantDeps,
  task: Task,
  { attemptId, agentId, hostname, machineName = hostname }: ExecutionView,
  name: string,
): FileAccess {
  const managedRole = name === task.owner ? undefined : task.request.queue;
  const grantee = { ...describeGrantee(deps, name), asOperator: false, managedRole };
  return signGrant(deps, [agentId, machineName], {
    to: 'output',
    attemptId,
    ...(name !== LOCAL_USER && { grantee }),
  });
}

function describeGrantee(deps: GrantDeps, name: string) {
  return {
    name,
    allowance: toHolder(deps.getCaller(name)).allowance,
    credentialVersion: deps.getCredentialVersion(name),
  };
}

/** Returns the artifacts that the agent must store. In a gang, rank 0 produces them. */
export function declareArtifacts(task: Task, run: RankRun): DeclaredArtifacts | undefined {
  const { artifacts } = task.request;
  if (artifacts === undefined || run.rank > 0) return undefined;
  const paths = artifacts.map((pattern) => expandFileName(pattern, run));
  return {
    paths,
    submission: getSubmissionKey(task),
    index: getElementIndex(task),
    stagedAtMs: run.attempt.stagedAtMs,
  };
}

/** Returns the artifact locations that the retry of an array inherits. */
export function inheritArtifacts(task: Task): ArrayArtifacts | undefined {
  const artifacts = task.array?.artifacts;
  if (artifacts === undefined) return undefined;
  const indices = findFinishedIndices(task, [undefined]).toString();
  return { ...artifacts, earlier: { submission: getSubmissionKey(task), indices } };
}

/**
 * Caches the producers per array: all its elements need them, and each lookup may read the history.
 */
const producersByArray = new WeakMap<Task, readonly Dependency[]>();

/**
 * Returns the task's dependencies that produce artifacts. An element also inherits those of its
 * array.
 */
export function findProducers(
  taskStore: TaskStore,
  { request, element }: Task,
): readonly Dependency[] {
  const direct = normalizeDependencies(request).filter(
    ({ taskId, when }) =>
      when !== 'started' &&
      taskStore.findIfReadable(taskId as TaskId)?.request.artifacts !== undefined,
  );
  if (element === undefined) return direct;
  const inherited = producersByArray.get(element.array) ?? findProducers(taskStore, element.array);
  producersByArray.set(element.array, inherited);
  return [...direct, ...inherited.filter(({ elements }) => elements !== SAME_ELEMENT)];
}

/**
 * Returns one page of input sources for the agent that starts the task. Throws NO_HISTORY or
 * NO_FILE.
 */
export function listInputs(
  deps: GrantDeps,
  taskStore: TaskStore,
  task: Task,
  from: number,
): TaskReplies['inputs'] {
  const byId = Map.groupBy(findProducers(taskStore, task), ({ taskId }) => taskId);
  const producers = [...byId].map(
    ([id, dependencies]) => [getProducer(taskStore, id), dependencies] as const,
  );
  const submissions = new Map(
    producers.map(([producer]) => [getSubmittedTask(producer).id, producer.request.name]),
  );
  const byName = Map.groupBy(submissions.values(), (name) => name);
  const sources: InputSource[] = [];
  let bytes = 0;
  for (const [producer, dependencies] of producers.slice(from)) {
    const { id, request, array } = getSubmittedTask(producer);
    const indices = findFinishedIndices(
      producer,
      dependencies.map(({ elements }) => elements),
    );
    // Nothing of this dependency has finished, for example because the task waited only for its end
    // or its failure. It then passes on no artifacts.
    if (indices.size === 0) continue;
    if (indices.size > limits.inputFilesPerTask)
      throw new MesozooError(
        'NO_FILE',
        `a task can receive at most ${limits.inputFilesPerTask} files, and ${id} has produced more; collect them in several steps`,
      );
    const granted = { to: 'artifacts', submission: getSubmissionKey(producer) } as const;
    const source = {
      taskId: producer.id,
      name: byName.get(request.name)!.length === 1 ? request.name : id,
      indices: indices.toString(),
      byIndex: array !== undefined,
      agents: findArtifactAgents(taskStore, producer, indices).map((agent) =>
        signGrant(deps, agent, granted),
      ),
    };
    bytes += JSON.stringify(source).length;
    if (bytes > PAGE_BYTES && sources.length > 0)
      return { sources, next: producers.findIndex(([one]) => one === producer) };
    sources.push(source);
  }
  return { sources };
}

/** Requires that the task runs on the host that owns the reply subject `inbox`. Throws NO_AUTH. */
export function requireTaskOnHost(taskStore: TaskStore, taskId: unknown, inbox = ''): void {
  const task = typeof taskId === 'string' ? taskStore.get(taskId as TaskId) : undefined;
  const ranks = task?.chart.isActive ? (task.attempt!.ranks ?? [task.attempt!]) : [];
  const host = parseInboxHost(inbox);
  if (host === undefined || !ranks.some(({ agentId }) => parseJoinedHost(agentId) === host))
    throw new MesozooError('NO_AUTH', 'a host may request the inputs only of tasks that it runs');
}

function getProducer(taskStore: TaskStore, id: string): Task {
  const producer = taskStore.find(id as TaskId);
  if (producer !== undefined) return producer;
  throw new MesozooError('NO_FILE', `the artifacts of ${id} are no longer available; run it again`);
}

/**
 * Returns the finished indices among `choices`, each of which is an index list, or undefined for
 * all elements.
 */
function findFinishedIndices(producer: Task, choices: readonly (string | undefined)[]): IndexSet {
  const { array } = producer;
  if (array === undefined)
    return IndexSet.parse(
      producer.chart.state === 'TASK_FINISHED' ? String(getElementIndex(producer)) : '',
    );
  const isWhole = choices.includes(undefined);
  const finished = IndexSet.parse((isWhole && array.artifacts?.earlier?.indices) || '');
  for (const indices of isWhole ? [array.elements] : choices.map((text) => parseIndices(text!)))
    for (const index of indices ?? []) if (array.hasFinished(index) === true) finished.add(index);
  return finished;
}

type Agent = readonly [agentId: string, hostname: string];

/**
 * Returns the smallest known set of agents that store these artifacts, so that an unrelated lost
 * agent does not block the consumer.
 */
function findArtifactAgents(
  taskStore: TaskStore,
  producer: Task,
  indices: IndexSet,
): readonly Agent[] {
  const agents = new Map<string, string>();
  for (const index of indices) {
    const { attempt } =
      (producer.array === undefined
        ? producer
        : taskStore.get(`${producer.id}_${index}` as TaskId)) ?? {};
    // The element is no longer in memory, so we name every agent on which an element has finished.
    if (attempt === undefined) return Object.entries(producer.array?.artifacts?.agents ?? {});
    agents.set(attempt.agentId, attempt.hostname);
  }
  return [...agents];
}

function signGrant(
  { clock, seal, subjects }: GrantDeps,
  [agentId, hostname]: Agent,
  granted: Granted,
): FileAccess {
  const untilMs = clock.wallMs() + limits.fileGrantMs;
  const grant = seal.forAgent(agentId).sign({ ...granted, agentId, untilMs });
  return { agentId, hostname, subject: subjects.filesAt(agentId), grant };
}

/**
 * Identifies a submission. The task id is not unique enough, because reusing an idempotency key
 * reproduces it.
 */
function getSubmissionKey(task: Task): string {
  const { array, order, submittedAtMs } = getSubmittedTask(task);
  return array?.artifacts?.earlier?.submission ?? `${order}-${Math.floor(submittedAtMs)}`;
}

function getElementIndex({ element }: Task): number {
  return element === undefined ? 0 : element.array.array!.elements.at(element.position);
}
