/**
 * The agent's handle on the cgroups of one command. The wrapper creates them and normally removes
 * them (cgroups.pl).
 */
import type { ProcessUsage } from '#actors/ports/processes.ts';
import { listCgroupTree, PolledFile, read, readWords, remove, tryToWrite } from './files.ts';
import type { ByController, Controller } from './probe.ts';
import { buildWeight, getController } from './settings.ts';

export class Cgroup {
  /** The parent directory for each usable controller. The key `cgroup` is set only under v2. */
  private readonly parents: ByController;
  private readonly name: string;
  private readonly cpuTime: PolledFile;

  constructor(parents: ByController, name: string) {
    this.parents = parents;
    this.name = name;
    this.cpuTime = new PolledFile(
      parents.cgroup ? `${parents.cgroup}/${name}/cpu.stat` : this.getControlPath('cpuacct.usage'),
    );
  }

  /** A single-threaded process joins the cgroups by writing `0` to each of these files. */
  listJoinFiles(): string[] {
    const file = this.parents.cgroup ? 'cgroup.procs' : 'tasks';
    return this.directories().map((directory) => `${directory}/${file}`);
  }

  /** Includes the processes in child cgroups that the command has created. */
  pids(): number[] {
    const [first] = this.directories();
    return listCgroupTree(first!).flatMap((group) =>
      readWords(`${group}/cgroup.procs`).map(Number),
    );
  }

  setCpuWeight(cpus: number): void {
    for (const [file, value] of buildWeight(this.parents.cgroup ? 2 : 1, cpus))
      tryToWrite(this.getControlPath(file), value);
  }

  /** Prevents new processes, so that `pids` returns a complete list. */
  forbidForks(): void {
    tryToWrite(this.getControlPath('pids.max'), 0);
  }

  /** Returns undefined without CPU accounting. */
  cpuSeconds(): number | undefined {
    const text = this.cpuTime.read();
    if (text === '') return undefined;
    return this.parents.cgroup ? parseField(text, 'usage_usec') / 1e6 : Number(text) / 1e9;
  }

  /**
   * Memory excludes the page cache, which the kernel reclaims before an OOM kill. Returns undefined
   * without memory accounting.
   */
  readMemoryUsage(): Omit<ProcessUsage, 'cpuSeconds'> | undefined {
    const [file, prefix] = this.parents.cgroup
      ? ['memory.current', '']
      : ['memory.usage_in_bytes', 'total_'];
    const all = read(this.getControlPath(file));
    if (all === '') return undefined;
    const parts = read(this.getControlPath('memory.stat'));
    const cached =
      parseField(parts, `${prefix}active_file`) + parseField(parts, `${prefix}inactive_file`);
    return {
      memBytes: Math.max(0, Number(all) - cached),
      processes: readWords(`${this.parents.memory}/${this.name}/cgroup.procs`).length,
    };
  }

  /**
   * Returns false while the cgroups contain a process. Also removes the parents once they are
   * empty.
   */
  remove(): boolean {
    const isGone = this.directories().flatMap(listCgroupTree).map(remove).every(Boolean);
    Object.values(this.parents).forEach(remove);
    return isGone;
  }

  /** Call after the last `cpuSeconds`. */
  close(): void {
    this.cpuTime.close();
  }

  private directories(): string[] {
    return Array.from(new Set(Object.values(this.parents)), (parent) => `${parent}/${this.name}`);
  }

  /**
   * Returns '' if the command has no cgroup with this controller, as on a host that does not let
   * the agent use it. Reading that path gives '', and writing to it fails.
   */
  private getControlPath(file: string): string {
    const parent = this.parents[getController(file) as Controller];
    return parent === undefined ? '' : `${parent}/${this.name}/${file}`;
  }
}

/** Extracts one value from a file of `name number` lines. */
function parseField(text: string, name: string): number {
  const at = `\n${text}`.indexOf(`\n${name} `);
  return at < 0 ? 0 : Number.parseInt(text.slice(at + name.length), 10);
}
