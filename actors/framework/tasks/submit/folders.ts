/**
 * Tasks that start in one certain folder, and the agents that have it. These are found by the mark that the submitter has
 * left there, before the task is accepted, and stand in its znode: a new leader knows them. The mark is gone soon. Agents
 * that come later are compared with those that are known to have the folder (master/requests/folders.ts).
 */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { AgentId } from '../../../../protocol/core/ids.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { FolderFound, FolderSearch } from '../../../shared/scheduler/bundled.ts';
import { submittedAs, type Task } from '../model/task.ts';

export interface FoldersParts {
  readonly clock: Clock;
  readonly search: FolderSearch;
  /** With whose rights agents look for an owner's folder; undefined: with their own. */
  readonly accountOf: (owner: string) => string | undefined;
  /** More agents have the folder of this waiting task. */
  readonly spread: (task: Task) => void;
}

/** Many tasks may come from one folder, with one mark. */
const REMEMBERED_MS = 60_000;
/** Between two looks at what has come since. */
const AGAIN_MS = 5_000;
/** At each look: the folders of those that wait longest. */
const FOLDERS_PER_LOOK = 16;

export class TaskFolders {
  private readonly parts: FoldersParts;
  private readonly known = new Map<string, { agents: readonly AgentId[]; usedMs: number }>();
  private readonly asked = new Map<string, FolderFound[]>();
  private lookedMs = 0;

  constructor(parts: FoldersParts) {
    this.parts = parts;
  }

  /**
   * `found` is called at once without agents where any will do, else with those that have the folder, at once or later, and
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
    const nowMs = this.parts.clock.monotonicMs();
    const key = `${owner} ${cwdMark} ${cwd}`;
    const before = this.known.get(key);
    if (before !== undefined) {
      before.usedMs = nowMs;
      found(before.agents);
      return;
    }
    const tell: FolderFound = (...answer) => {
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
    const folder = { path: cwd, account: this.parts.accountOf(owner) };
    this.parts.search.find(folder, cwdMark, (agents, asked, problem) => {
      this.asked.delete(key);
      if (agents.length > 0) this.known.set(key, { agents, usedMs: nowMs });
      for (const each of all) each(agents, asked, problem);
    });
  }

  /** `inLine`: tasks that wait for an agent. */
  tick(inLine: Iterable<Task>): void {
    const nowMs = this.parts.clock.monotonicMs();
    if (nowMs - this.lookedMs < AGAIN_MS) return;
    this.lookedMs = nowMs;
    for (const [key, { usedMs }] of this.known)
      if (nowMs - usedMs > REMEMBERED_MS) this.known.delete(key);
    const folders = new Map<string, Task[]>();
    for (const task of inLine) {
      const { folderAgents } = submittedAs(task);
      if (folderAgents === undefined) continue;
      const key = JSON.stringify([task.owner, task.request.cwd, folderAgents]);
      const same = folders.get(key);
      if (same !== undefined) same.push(task);
      else if (folders.size < FOLDERS_PER_LOOK) folders.set(key, [task]);
    }
    for (const tasks of folders.values()) this.lookForMore(tasks);
  }

  private lookForMore(tasks: readonly Task[]): void {
    const { owner, request, folderAgents: known = [] } = submittedAs(tasks[0]!);
    const folder = { path: request.cwd!, account: this.parts.accountOf(owner) };
    this.parts.search.findMore(folder, known, (more) => {
      if (more.length === 0) return;
      for (const task of tasks) {
        submittedAs(task).folderAgents = [...known, ...more];
        this.parts.spread(task);
      }
    });
  }
}

/** Throws NO_FOLDER; UNAVAILABLE where there was nobody to ask, so that clients try again. */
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
      `no agent is there yet that could have the folder ${path}`,
    );
  if (problem !== undefined)
    throw new MesozooError(
      'NO_FOLDER',
      `no agent can enter the folder ${path} for you: ${problem}`,
    );
  throw new MesozooError(
    'NO_FOLDER',
    `no agent has the folder ${path}: --include FILE sends along what is needed, --cwd DIR names a folder that agents have, --no-cwd does without`,
  );
}
