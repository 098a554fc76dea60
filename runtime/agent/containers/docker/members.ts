/**
 * Lists a container's processes from the host's cgroup files, so that they can be measured and
 * signalled without the engine.
 */
import { read } from '../../cgroups/files.ts';
import { compareByAge, isGone, type ProcessStat, readStat } from '../../linux/proc.ts';

/**
 * Returns the container's `cgroup.procs` file; undefined if `pid` is not, or no longer, a process
 * of container `id`.
 */
export function findProcsFile(id: string, pid: number): string | undefined {
  const groups = read(`/proc/${pid}/cgroup`);
  const [, controller, path] =
    /^\d+:(pids):(.*)$/m.exec(groups) ?? /^0:():(.*)$/m.exec(groups) ?? [];
  return path?.includes(id) ? `/sys/fs/cgroup/${controller}${path}/cgroup.procs` : undefined;
}

/** Returns the live processes, oldest first. */
export function readMembers(list: string | undefined): ProcessStat[] {
  return (list === undefined ? [] : (read(list).match(/\d+/g) ?? []))
    .flatMap((pid) => readStat(Number(pid)) ?? [])
    .filter((member) => !isGone(member))
    .sort(compareByAge);
}
