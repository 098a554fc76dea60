/** Who has the files of which task, and grants for them. The files themselves never come here (decision 30). */

import { machineOf } from '../../../../protocol/agents/agent-ids.ts';
import { LOCAL_USER } from '../../../../protocol/auth/owners.ts';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { TaskId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import { machineOfInbox, type Subjects } from '../../../../protocol/nats/subjects.ts';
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
import type { Clock } from '../../../ports/actor.ts';
import type { Seal } from '../../../shared/auth/seal.ts';
import type { BundledDeps } from '../../../shared/scheduler/bundled.ts';
import type { TaskBook } from '../model/book.ts';
import { submittedAs, type Task } from '../model/task.ts';
import { fileNameOf, outputFilesOf, type Run } from './file-names.ts';
import type { MadeByArray } from './makers.ts';

export interface GrantDeps {
  readonly clock: Clock;
  readonly seal: Seal;
  readonly subjects: Subjects;
  readonly accountOf: BundledDeps['accountOf'];
  readonly passwordMarkOf: BundledDeps['passwordMarkOf'];
}

const PAGE_BYTES = 256 * 1024;

/** For the user `name`, who wants to read its directory. Throws NO_OUTPUT and BAD_REQUEST. */
export function accessTo(deps: GrantDeps, task: Task, rank: number, name: string): FileAccess {
  const { id, request, attempt, order: number } = task;
  if (task.array !== undefined)
    throw new MesozooError(
      'BAD_REQUEST',
      `task ${id} is an array: name an element, ${id}_${task.array.elements.at(0)}`,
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
    passwordMark: deps.passwordMarkOf(name),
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

/** What its agent is to keep. Of a gang the first part makes it. */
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

/** What the retry of an array takes over. */
export function madeBefore(task: Task): MadeByArray | undefined {
  const made = task.array?.made;
  if (made === undefined) return undefined;
  const indices = finishedOf(task, [undefined]).toString();
  return { ...made, earlier: { submission: submissionOf(task), indices } };
}

/** All elements of an array ask for the same, and each of its dependencies may be a read of the history. */
const suppliersOfArrays = new WeakMap<Task, readonly Dependency[]>();

/** Its dependencies that make files; an element also has those that its array has waited for. */
export function suppliersOf(book: TaskBook, { request, element }: Task): readonly Dependency[] {
  const own = dependenciesOf(request).filter(
    ({ taskId }) => book.findIfReadable(taskId as TaskId)?.request.makes !== undefined,
  );
  if (element === undefined) return own;
  const ofArray = suppliersOfArrays.get(element.array) ?? suppliersOf(book, element.array);
  suppliersOfArrays.set(element.array, ofArray);
  return [...own, ...ofArray.filter(({ elements }) => elements !== SAME_ELEMENT)];
}

/** One page, for the agent that is to start the task. Throws NO_HISTORY and NO_FILE. */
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
        `a task gets ${limits.inputFilesPerTask} files at most, and ${id} has made more; gather them in several steps`,
      );
    const granted = { to: 'made', submission: submissionOf(maker) } as const;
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

/** The answer goes to `inbox`, which one machine alone hears: the task must run there. Throws NO_AUTH. */
export function requireRunsThere(book: TaskBook, taskId: unknown, inbox = ''): void {
  const task = typeof taskId === 'string' ? book.get(taskId as TaskId) : undefined;
  const parts = task?.chart.isActive ? (task.attempt!.parts ?? [task.attempt!]) : [];
  const machine = machineOfInbox(inbox);
  if (machine === undefined || !parts.some(({ agentId }) => machineOf(agentId) === machine))
    throw new MesozooError('NO_AUTH', 'a machine gets the inputs of the tasks that it runs');
}

function makerOf(book: TaskBook, id: string): Task {
  const maker = book.find(id as TaskId);
  if (maker !== undefined) return maker;
  throw new MesozooError('NO_FILE', `the files of ${id} are not kept any more; run it again`);
}

/** `choices`: indices, or undefined for all. */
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

/** As few as is known: one that is gone must not stop those who need nothing of it. */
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
  const grant = seal.ofAgent(agentId).sign({ ...granted, agentId, untilMs });
  return { agentId, hostname, subject: subjects.filesAt(agentId), grant };
}

/** Not its id, which an idempotency key makes again. */
function submissionOf(task: Task): string {
  const { array, order, submittedAtMs } = submittedAs(task);
  return array?.made?.earlier?.submission ?? `${order}-${Math.floor(submittedAtMs)}`;
}

function indexOf({ element }: Task): number {
  return element === undefined ? 0 : element.array.array!.elements.at(element.position);
}
