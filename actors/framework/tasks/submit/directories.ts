/**
 * Tasks that start in one certain directory, and the agents that have it. These are found by the mark that the submitter has
 * left there, before the task is accepted, and stand in its znode: a new leader knows them. The mark is gone soon. Agents
 * that come later are compared with those that are known to have the directory (master/requests/directories.ts).
 */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { AgentId } from '../../../../protocol/core/ids.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { DirectoryFound, DirectorySearch } from '../../../shared/scheduler/bundled.ts';
import { submittedAs, type Task } from '../model/task.ts';

export interface DirectoriesDeps {
  readonly clock: Clock;
  readonly search: DirectorySearch;
  /** With whose rights agents look for an owner's directory; undefined: with their own. */
  readonly accountOf: (owner: string) => string | undefined;
  /** More agents have the directory of this waiting task. */
  readonly spread: (task: Task) => void;
}

/** Many tasks may come from one directory, with one mark. */
const REMEMBERED_MS = 60_000;
/** Between two looks at what has come since. */
const AGAIN_MS = 5_000;
/** At each look: the directories of those that wait longest. */
const DIRECTORIES_PER_LOOK = 16;

export class TaskDirectories {
  private readonly deps: DirectoriesDeps;
  private readonly known = new Map<string, { agents: readonly AgentId[]; usedMs: number }>();
  private readonly asked = new Map<string, DirectoryFound[]>();
  private lookedMs = 0;

  constructor(deps: DirectoriesDeps) {
    this.deps = deps;
  }

  /**
   * `found` is called at once without agents where any will do, else with those that have the directory, at once or later, and
   * with how many were asked; then an error that it throws is for `refuse`.
   */
  whoHas(
    { request: { cwd, cwdMark }, owner }: Pick<Task, 'request' | 'owner'>,
    found: (agents?: readonly AgentId[], asked?: number, problem?: string) => void,
    refuse: (error: MesozooError) => void,
  ): void {
    if (cwd === undefined || cwdMark === undefined) {
      found();
      return;
    }
    const nowMs = this.deps.clock.monotonicMs();
    const key = `${owner} ${cwdMark} ${cwd}`;
    const before = this.known.get(key);
    if (before !== undefined) {
      before.usedMs = nowMs;
      found(before.agents);
      return;
    }
    const tell: DirectoryFound = (...answer) => {
      try {
        found(...answer);
      } catch (error) {
        if (!(error instanceof MesozooError)) throw error;
        refuse(error);
      }
    };
    const waiting = this.asked.get(key);
    if (waiting !== undefined) {
      waiting.push(tell);
      return;
    }
    const all = [tell];
    this.asked.set(key, all);
    const directory = { path: cwd, account: this.deps.accountOf(owner) };
    this.deps.search.find(directory, cwdMark, (agents, asked, problem) => {
      this.asked.delete(key);
      if (agents.length > 0) this.known.set(key, { agents, usedMs: nowMs });
      for (const each of all) each(agents, asked, problem);
    });
  }

  /** `inLine`: tasks that wait for an agent. */
  tick(inLine: Iterable<Task>): void {
    const nowMs = this.deps.clock.monotonicMs();
    if (nowMs - this.lookedMs < AGAIN_MS) return;
    this.lookedMs = nowMs;
    for (const [key, { usedMs }] of this.known)
      if (nowMs - usedMs > REMEMBERED_MS) this.known.delete(key);
    const directories = new Map<string, Task[]>();
    for (const task of inLine) {
      const { directoryAgents } = submittedAs(task);
      if (directoryAgents === undefined) continue;
      const key = JSON.stringify([task.owner, task.request.cwd, directoryAgents]);
      const same = directories.get(key);
      if (same !== undefined) same.push(task);
      else if (directories.size < DIRECTORIES_PER_LOOK) directories.set(key, [task]);
    }
    for (const tasks of directories.values()) this.lookForMore(tasks);
  }

  private lookForMore(tasks: readonly Task[]): void {
    const { owner, request, directoryAgents: known = [] } = submittedAs(tasks[0]!);
    const directory = { path: request.cwd!, account: this.deps.accountOf(owner) };
    this.deps.search.findMore(directory, known, (more) => {
      if (more.length === 0) return;
      for (const task of tasks) {
        submittedAs(task).directoryAgents = [...known, ...more];
        this.deps.spread(task);
      }
    });
  }
}

/** Throws NO_DIRECTORY; UNAVAILABLE where there was nobody to ask, so that clients try again. */
export function checkFound(
  path: string | undefined,
  agents?: readonly AgentId[],
  asked?: number,
  problem?: string,
): void {
  if (agents?.length !== 0) return;
  if (asked === 0)
    throw new MesozooError(
      'UNAVAILABLE',
      `no agent is there yet that could have the directory ${path}`,
    );
  if (problem !== undefined)
    throw new MesozooError(
      'NO_DIRECTORY',
      `no agent can enter the directory ${path} for you: ${problem}`,
    );
  throw new MesozooError(
    'NO_DIRECTORY',
    `no agent has the directory ${path}: --include FILE sends along what is needed, --cwd DIR names a directory that agents have, --no-cwd does without`,
  );
}
