/**
 * Gives revocable commands idle priority with `cpu.idle` (docs/design/scheduling.md#idle-priority).
 * A cgroup with that flag yields only to its siblings, so it must be as high in the hierarchy as
 * possible.
 *
 * With cgroup v1, each such command has a parent of its own in the cpu hierarchy, beside the parent of
 * all tasks. With v2 that would escape the memory limit of all tasks, so its own cgroup has the flag.
 */
import { existsSync, mkdirSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import { listChildCgroups, remove, tryToWrite, write } from './files.ts';
import { readOwnHierarchies } from './mounts.ts';
import type { ByController } from './probe.ts';
import { buildWeight, IDLE_FILE, toCpuShares } from './settings.ts';

/** Returns the parents of a revocable command. Other controllers may share the cpu hierarchy. */
export function toIdleParents(parents: ByController, sandbox: string): ByController {
  if (parents.cgroup !== undefined) return parents;
  return Object.fromEntries(
    Object.entries(parents).map(([controller, parent]) => [
      controller,
      parent === parents.cpu ? `${parent}.${sandbox}` : parent,
    ]),
  );
}

/** The parents of single commands under cgroup v1. */
export class IdleParents {
  /** The parents of all tasks in the cpu hierarchy, with those of earlier agent runs. */
  private readonly shared: readonly string[];
  /** The cpus of each command that has been promoted, and so stays outside the parent of all tasks. */
  private readonly promoted = new Map<string, number>();
  /** The commands that have a parent, so that the end of any other costs no system call. */
  private readonly known = new Set<string>();
  private readonly tops = readOwnHierarchies().map(({ top }) => top);

  constructor(allParents: readonly ByController[]) {
    this.shared = allParents.flatMap(({ cpu, cgroup }) => (cpu && !cgroup ? [cpu] : []));
  }

  get promotedCpus(): number {
    return [...this.promoted.values()].reduce((sum, cpus) => sum + cpus, 0);
  }

  /** Returns the new cgroup's directory. Throws LAUNCH_FAILED. */
  create(sandbox: string): string {
    const directory = `${this.shared.at(-1)}.${sandbox}`;
    try {
      mkdirSync(directory, { recursive: true });
      write(join(directory, IDLE_FILE), 1);
      this.known.add(sandbox);
      return directory;
    } catch (error) {
      const reason = (error as Error).message;
      throw new MesozooError('LAUNCH_FAILED', `it could not be given idle priority: ${reason}`);
    }
  }

  /**
   * Call for a container that an earlier run of the agent has started, before `raise`. If this run has
   * pruned the parent while it was still empty, Docker has created it again without the flag.
   */
  restore(sandbox: string): void {
    for (const parent of this.shared) tryToWrite(join(`${parent}.${sandbox}`, IDLE_FILE), 1);
  }

  /** Returns false if the command has no such parent. */
  raise(sandbox: string, cpus: number): boolean {
    const directory = this.shared.map((parent) => `${parent}.${sandbox}`).find(existsSync);
    if (directory === undefined) return false;
    // The kernel refuses a weight for an idle cgroup.
    tryToWrite(join(directory, IDLE_FILE), 0);
    tryToWrite(join(directory, 'cpu.shares'), toCpuShares(cpus));
    this.promoted.set(sandbox, cpus);
    return true;
  }

  /** Call when the command has ended. Returns whether `promotedCpus` has changed. */
  release(sandbox: string, isContainer: boolean): boolean {
    if (!isContainer && !this.known.delete(sandbox)) return false;
    for (const parent of this.shared)
      for (const base of this.listBases(parent)) remove(`${base}/${basename(parent)}.${sandbox}`);
    return this.promoted.delete(sandbox);
  }

  /** Removes the empty parents, and returns the names of the commands' cgroups in the others. */
  listAndPrune(): string[] {
    const parents = this.shared.flatMap((parent) =>
      this.listBases(parent).flatMap((base) =>
        listChildCgroups(base)
          .filter((name) => name.startsWith(`${basename(parent)}.`))
          .map((name) => join(base, name)),
      ),
    );
    const used = parents.filter((parent) => !remove(parent));
    for (const parent of used) this.known.add(basename(parent).replace(/^[^.]*\./, ''));
    return used.flatMap(listChildCgroups).filter((name) => name.startsWith('task-'));
  }

  /** Docker creates a container's parent at the top of every hierarchy. */
  private listBases(parent: string): string[] {
    return [...new Set([dirname(parent), ...this.tops])];
  }
}

/** Ends the idle priority of a command's own cgroup under v2. */
export function raiseOwnCgroup(directory: string, cpus: number): void {
  for (const [file, value] of [[IDLE_FILE, 0], ...buildWeight(2, cpus)] as const)
    tryToWrite(join(directory, file), value);
}
