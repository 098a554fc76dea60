/**
 * Locates the files of tasks and signs grants to read them. The files themselves never pass through
 * the master (decision 30).
 */

import { parseJoinedHost } from '../../../../protocol/agents/agent-ids.ts';
import { LOCAL_USER } from '../../../../protocol/auth/owners.ts';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { TaskId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import { parseInboxHost, type Subjects } from '../../../../protocol/nats/subjects.ts';
import { IndexSet, parseIndices } from '../../../../protocol/tasks/arrays/index-ranges.ts';
import type {
  FileAccess,
  Granted,
  InputSource,
} from '../../../../protocol/tasks/spec/task-files.ts';
import type { Promised } from '../../../../protocol/tasks/spec/task-info.ts';
import type { TaskReplies } from '../../../../protocol/tasks/task-api.ts';
import {
  type Dependency,
  dependenciesOf,
  SAME_ELEMENT,
} from '../../../../protocol/tasks/task-request.ts';
import type { BundledDeps } from '../../../client/system/bundled-framework.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { Seal } from '../../../shared/auth/seal.ts';
import type { MadeByArray } from '../model/array-progress.ts';
import { submittedAs, type Task } from '../model/task.ts';
import type { TaskBook } from '../store/task-store.ts';
import { fileNameOf, outputFilesOf, type Run } from './file-names.ts';

export interface GrantDeps {
  readonly clock: Clock;
  readonly seal: Seal;
  readonly subjects: Subjects;
  readonly accountOf: BundledDeps['getAccount'];
  readonly getCredentialVersion: BundledDeps['getCredentialVersion'];
}

const PAGE_BYTES = 256 * 1024;

/** Grants the user `name` access to the task's directory. Throws NO_OUTPUT or BAD_REQUEST. */
export function accessTo(deps: GrantDeps, task: Task, rank: number, name: string): FileAccess {
  const { id, request, attempt, order: number } = task;
  if (task.array !== undefined)
    throw new MesozooError(
      'BAD_REQUEST',
      `task ${id} is an array: specify an element, ${id}_${task.array.elements.at(0)}`,
    );
  if (attempt === undefined)
    throw new MesozooError('NO_OUTPUT', `task ${id} has not started, so it has no files`);
  const part = (attempt.parts ?? [attempt])[rank];
  if (part === undefined)
    throw new MesozooError('BAD_REQUEST', `rank: task ${id} has no part ${rank}`);
  const user = request.user ?? deps.accountOf(task.owner);
  const visitor = {
    name,
    asOperator: name !== task.owner,
    credentialVersion: deps.getCredentialVersion(name),
  };
  return access(deps, [part.agentId, part.hostname], {
    to: 'attempt',
    attemptId: part.attemptId,
    user,
    directory: request.cwd,
    output: outputFilesOf({ number, request, attempt, rank }),
    ...(name !== LOCAL_USER && { visitor }),
  });
}

/** Returns the artifacts that the agent must store. In a gang, rank 0 produces them. */
export function promisedBy(task: Task, run: Run): Promised | undefined {
  const { makes } = task.request;
  if (makes === undefined || run.rank > 0) return undefined;
  const paths = makes.map((pattern) => fileNameOf(pattern, run));
  return {
    paths,
    submission: submissionOf(task),
    index: indexOf(task),
    stagedAtMs: run.attempt.stagedAtMs,
  };
}

/** Returns the artifact locations that the retry of an array inherits. */
export function madeBefore(task: Task): MadeByArray | undefined {
  const made = task.array?.made;
  if (made === undefined) return undefined;
  const indices = finishedOf(task, [undefined]).toString();
  return { ...made, earlier: { submission: submissionOf(task), indices } };
}

/**
 * Caches the producers per array: all its elements need them, and each lookup may read the history.
 */
const suppliersOfArrays = new WeakMap<Task, readonly Dependency[]>();

/**
 * Returns the task's dependencies that produce artifacts. An element also inherits those of its
 * array.
 */
export function suppliersOf(book: TaskBook, { request, element }: Task): readonly Dependency[] {
  const own = dependenciesOf(request).filter(
    ({ taskId }) => book.findIfReadable(taskId as TaskId)?.request.makes !== undefined,
  );
  if (element === undefined) return own;
  const ofArray = suppliersOfArrays.get(element.array) ?? suppliersOf(book, element.array);
  suppliersOfArrays.set(element.array, ofArray);
  return [...own, ...ofArray.filter(({ elements }) => elements !== SAME_ELEMENT)];
}

/**
 * Returns one page of input sources for the agent that starts the task. Throws NO_HISTORY or
 * NO_FILE.
 */
export function inputsOf(
  deps: GrantDeps,
  book: TaskBook,
  task: Task,
  from: number,
): TaskReplies['inputs'] {
  const byId = Map.groupBy(suppliersOf(book, task), ({ taskId }) => taskId);
  const makers = [...byId].map(([id, dependencies]) => [makerOf(book, id), dependencies] as const);
  const submissions = new Map(makers.map(([maker]) => [submittedAs(maker).id, maker.request.name]));
  const byName = Map.groupBy(submissions.values(), (name) => name);
  const sources: InputSource[] = [];
  let bytes = 0;
  for (const [maker, dependencies] of makers.slice(from)) {
    const { id, request, array } = submittedAs(maker);
    const indices = finishedOf(
      maker,
      dependencies.map(({ elements }) => elements),
    );
    if (indices.size === 0) continue;
    if (indices.size > limits.inputFilesPerTask)
      throw new MesozooError(
        'NO_FILE',
        `a task can receive at most ${limits.inputFilesPerTask} files, and ${id} has produced more; collect them in several steps`,
      );
    const granted = { to: 'artifacts', submission: submissionOf(maker) } as const;
    const source = {
      taskId: maker.id,
      name: byName.get(request.name)!.length === 1 ? request.name : id,
      indices: indices.toString(),
      byIndex: array !== undefined,
      agents: keepersOf(book, maker, indices).map((agent) => access(deps, agent, granted)),
    };
    bytes += JSON.stringify(source).length;
    if (bytes > PAGE_BYTES && sources.length > 0)
      return { sources, next: makers.findIndex(([one]) => one === maker) };
    sources.push(source);
  }
  return { sources };
}

/** Requires that the task runs on the host that owns the reply subject `inbox`. Throws NO_AUTH. */
export function requireRunsThere(book: TaskBook, taskId: unknown, inbox = ''): void {
  const task = typeof taskId === 'string' ? book.get(taskId as TaskId) : undefined;
  const parts = task?.chart.isActive ? (task.attempt!.parts ?? [task.attempt!]) : [];
  const machine = parseInboxHost(inbox);
  if (machine === undefined || !parts.some(({ agentId }) => parseJoinedHost(agentId) === machine))
    throw new MesozooError('NO_AUTH', 'a host may request the inputs only of tasks that it runs');
}

function makerOf(book: TaskBook, id: string): Task {
  const maker = book.find(id as TaskId);
  if (maker !== undefined) return maker;
  throw new MesozooError('NO_FILE', `the artifacts of ${id} are no longer available; run it again`);
}

/**
 * Returns the finished indices among `choices`, each of which is an index list, or undefined for
 * all elements.
 */
function finishedOf(maker: Task, choices: readonly (string | undefined)[]): IndexSet {
  const { array } = maker;
  if (array === undefined)
    return IndexSet.parse(maker.chart.state === 'TASK_FINISHED' ? String(indexOf(maker)) : '');
  const isWhole = choices.includes(undefined);
  const finished = IndexSet.parse((isWhole && array.made?.earlier?.indices) || '');
  for (const indices of isWhole ? [array.elements] : choices.map((text) => parseIndices(text!)))
    for (const index of indices ?? []) if (array.hasFinished(index) === true) finished.add(index);
  return finished;
}

type Agent = readonly [agentId: string, hostname: string];

/**
 * Returns the smallest known set of agents that store these artifacts, so that an unrelated lost
 * agent does not block the consumer.
 */
function keepersOf(book: TaskBook, maker: Task, indices: IndexSet): readonly Agent[] {
  const agents = new Map<string, string>();
  for (const index of indices) {
    const { attempt } =
      (maker.array === undefined ? maker : book.get(`${maker.id}_${index}` as TaskId)) ?? {};
    if (attempt === undefined) return Object.entries(maker.array?.made?.agents ?? {});
    agents.set(attempt.agentId, attempt.hostname);
  }
  return [...agents];
}

function access(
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
function submissionOf(task: Task): string {
  const { array, order, submittedAtMs } = submittedAs(task);
  return array?.made?.earlier?.submission ?? `${order}-${Math.floor(submittedAtMs)}`;
}

function indexOf({ element }: Task): number {
  return element === undefined ? 0 : element.array.array!.elements.at(element.position);
}
