/** The cgroups of one command, as the agent sees them. Its wrapper makes them, and as a rule removes them (groups.pl). */
import type { ProcessUsage } from '../../../actors/ports/processes.ts';
import { Counter, read, remove, treeOf, tryToWrite, wordsIn } from './files.ts';
import type { ByController, Controller } from './probe.ts';
import { controllerOf, weight } from './settings.ts';

export class Group {
  private readonly parents: ByController;
  private readonly name: string;
  private readonly cpuTime: Counter;

  constructor(parents: ByController, name: string) {
    this.parents = parents;
    this.name = name;
    this.cpuTime = new Counter(
      parents.cgroup ? `${parents.cgroup}/${name}/cpu.stat` : this.pathOf('cpuacct.usage'),
    );
  }

  /** A process with one thread enters by writing `0` into each of these files. */
  entrances(): string[] {
    const file = this.parents.cgroup ? 'cgroup.procs' : 'tasks';
    return this.directories().map((directory) => `${directory}/${file}`);
  }

  /** Also those in groups that the command has made itself. */
  pids(): number[] {
    const [first] = this.directories();
    return treeOf(first!).flatMap((group) => wordsIn(`${group}/cgroup.procs`).map(Number));
  }

  weigh(cpus: number): void {
    for (const [file, value] of weight(this.parents.cgroup ? 2 : 1, cpus))
      tryToWrite(this.pathOf(file), value);
  }

  /** After this `pids` is whole. */
  forbidForks(): void {
    tryToWrite(this.pathOf('pids.max'), 0);
  }

  /** Undefined where it is not counted. */
  cpuSeconds(): number | undefined {
    const text = this.cpuTime.read();
    if (text === '') return undefined;
    return this.parents.cgroup ? field(text, 'usage_usec') / 1e6 : Number(text) / 1e9;
  }

  /** Memory is without the cache of files, which the kernel takes back before it kills. Undefined where it is not counted. */
  size(): Omit<ProcessUsage, 'cpuSeconds'> | undefined {
    const [file, prefix] = this.parents.cgroup
      ? ['memory.current', '']
      : ['memory.usage_in_bytes', 'total_'];
    const all = read(this.pathOf(file));
    if (all === '') return undefined;
    const parts = read(this.pathOf('memory.stat'));
    const cached = field(parts, `${prefix}active_file`) + field(parts, `${prefix}inactive_file`);
    return {
      memBytes: Math.max(0, Number(all) - cached),
      processes: wordsIn(`${this.parents.memory}/${this.name}/cgroup.procs`).length,
    };
  }

  /** False while somebody is in it. The last one takes its parents along. */
  remove(): boolean {
    const isGone = this.directories().flatMap(treeOf).map(remove).every(Boolean);
    Object.values(this.parents).forEach(remove);
    return isGone;
  }

  /** After the last `cpuSeconds`. */
  close(): void {
    this.cpuTime.close();
  }

  private directories(): string[] {
    return Array.from(new Set(Object.values(this.parents)), (parent) => `${parent}/${this.name}`);
  }

  private pathOf(file: string): string {
    const parent = this.parents[controllerOf(file) as Controller];
    return parent === undefined ? '' : `${parent}/${this.name}/${file}`;
  }
}

/** Of a file with a name and a number in each line. */
function field(text: string, name: string): number {
  const at = `\n${text}`.indexOf(`\n${name} `);
  return at < 0 ? 0 : Number.parseInt(text.slice(at + name.length), 10);
}
