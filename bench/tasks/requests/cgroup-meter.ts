/**
 * Measures the cpu time of a group of processes with a cgroup. Unlike a sum over /proc, this counts
 * every process that has exited, whoever reaped it.
 */
import { mkdtempSync, readFileSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import { listCgroupTree } from '#runtime/agent/cgroups/files.ts';
import { parseHierarchies } from '#runtime/agent/cgroups/mounts.ts';
import { pause } from '#tests/cluster/harness.ts';

export class CgroupMeter {
  private readonly directory: string;

  /** Throws unless the host has a cgroup v2 hierarchy in which this account may create a cgroup. */
  constructor() {
    const [mountinfo, cgroup] = ['mountinfo', 'cgroup'].map((name) =>
      readFileSync(`/proc/self/${name}`, 'utf8'),
    );
    const unified = parseHierarchies(mountinfo!, cgroup!).find(({ version }) => version === 2);
    if (unified === undefined) throw new Error('this load needs cgroup v2 to measure cpu time');
    this.directory = mkdtempSync(join(unified.own, 'mesozoo-bench-'));
  }

  /** Returns a command line that runs `argv` inside the cgroup. */
  wrap(argv: readonly string[]): [string, ...string[]] {
    const script = 'echo $$ >"$0" && exec "$@"';
    return ['sh', '-c', script, join(this.directory, 'cgroup.procs'), ...argv];
  }

  readCpuMs(): number {
    return Number(/^usage_usec (\d+)/.exec(this.read('cpu.stat'))![1]) / 1000;
  }

  listPids(): number[] {
    return listCgroupTree(this.directory).flatMap(
      (each) => readFileSync(join(each, 'cgroup.procs'), 'utf8').match(/\d+/g)?.map(Number) ?? [],
    );
  }

  /** Waits until all processes have exited, and removes the cgroup. */
  async remove(): Promise<void> {
    while (this.read('cgroup.events').includes('populated 1')) await pause(50);
    for (const directory of listCgroupTree(this.directory)) rmdirSync(directory);
  }

  private read(file: string): string {
    return readFileSync(join(this.directory, file), 'utf8');
  }
}
