/** A cgroup in every hierarchy of this machine. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { readOwnHierarchies } from '#runtime/agent/cgroups/mounts.ts';

export class Cgroup {
  private readonly places: { mountPoint: string; directory: string }[];

  constructor(path: string) {
    // With cgroup v2, a cgroup that has processes cannot pass on its controllers.
    this.places = readOwnHierarchies().map(({ version, top, own }) => ({
      mountPoint: top,
      directory: join(version === 1 ? own : top, path),
    }));
  }

  create(): void {
    for (const { directory } of this.places) {
      mkdirSync(directory);
      for (const name of ['cpuset.cpus', 'cpuset.mems'])
        if (existsSync(join(directory, 'tasks')) && existsSync(join(directory, name)))
          writeFileSync(join(directory, name), readFileSync(join(dirname(directory), name)));
    }
  }

  /** Without this, a busy machine gives the whole cgroup the cpu time of one process. */
  setCpuWeight(processes: number): void {
    for (const { directory } of this.places)
      for (const [name, unit] of Object.entries({ 'cpu.shares': 1024, 'cpu.weight': 100 }))
        if (existsSync(join(directory, name)))
          writeFileSync(join(directory, name), String(processes * unit));
  }

  /** A script that passes the controllers of cgroup v2 to the children. */
  get delegateScript(): string {
    return this.repeat(`for name in $(cat "$at/cgroup.controllers" 2>/dev/null); do
      echo "+$name" >"$at/cgroup.subtree_control"; done`);
  }

  /** A script that moves its shell into the cgroup. */
  get enterScript(): string {
    return this.repeat('echo 0 >"$at/cgroup.procs"');
  }

  /** A script that hides all other cgroups from its mount namespace. */
  get mountScript(): string {
    return this.places
      .map(({ directory, mountPoint }) => `mount --bind '${directory}' '${mountPoint}'`)
      .join('\n');
  }

  /** A script that removes the cgroup once its processes, which are being killed, have ended. */
  get removeScript(): string {
    const thaw = `for file in $(find "$at" -name freezer.state); do echo THAWED >"$file" || :; done`;
    const remove = `while [ -d "$at" ]; do find "$at" -depth -type d -delete || sleep 0.1; done`;
    return `{ ${this.repeat(thaw)}; ${this.repeat(remove)}; } 2>/dev/null`;
  }

  private repeat(script: string): string {
    const directories = this.places.map(({ directory }) => `'${directory}'`).join(' ');
    return `for at in ${directories}; do ${script}; done`;
  }
}
