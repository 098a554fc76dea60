/**
 * A cgroup of one test, in every hierarchy that limits tasks. Idle priority in it yields only to the
 * test's own tasks, so the test makes progress on a busy host.
 */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { listCgroupTree, remove } from '#runtime/agent/cgroups/files.ts';
import { readOwnHierarchies } from '#runtime/agent/cgroups/mounts.ts';
import { until } from './process-fixture.ts';

export class PrivateCgroup {
  /** The value for `--cgroup-root`. */
  readonly root = `/lending-test-${crypto.randomUUID().slice(0, 8)}`;
  private readonly directories = readOwnHierarchies().map(({ top }) => join(top, this.root));

  constructor() {
    for (const directory of this.directories) mkdirSync(directory);
  }

  /** Limits the cgroup to a tenth of a cpu. */
  setQuota(): void {
    const files = this.directories.flatMap((at) => [`${at}/cpu.cfs_quota_us`, `${at}/cpu.max`]);
    writeFileSync(files.find(existsSync)!, '10000');
  }

  setMemory(mib: number): void {
    const files = this.directories.flatMap((at) => [
      `${at}/memory.limit_in_bytes`,
      `${at}/memory.max`,
    ]);
    writeFileSync(files.find(existsSync)!, `${mib}M`);
  }

  /** Resolves when the processes in it have ended. */
  remove(): Promise<void> {
    return until(() => this.directories.flatMap(listCgroupTree).map(remove).every(Boolean));
  }
}

/** Returns the cgroups in the cpu hierarchy that contain the process, from the top down. */
export function listCpuCgroups(cgroupFile: string): string[] {
  const { top } = readOwnHierarchies().find(({ controllers }) => controllers.includes('cpu')) ?? {};
  const line = top === undefined ? /^0::(.*)$/m : /^\d+:(?:.*,)?cpu(?:,.*)?:(.*)$/m;
  const names = line.exec(cgroupFile)![1]!.split('/').filter(Boolean);
  return names.map((_, at) => join(top ?? '/sys/fs/cgroup', ...names.slice(0, at + 1)));
}
