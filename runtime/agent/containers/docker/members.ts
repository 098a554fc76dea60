/** The processes of a container, as the machine sees them: so they are measured and signalled without the engine. */
import { read } from '../../cgroups/files.ts';
import { isGone, type ProcessStat, readStat } from '../../processes/linux/proc.ts';

/** The file that lists them; undefined where `pid` is not, or no longer, a process of the container `id`. */
export function listOfMembers(id: string, pid: number): string | undefined {
  const groups = read(`/proc/${pid}/cgroup`);
  const [, controller, path] =
    /^\d+:(pids):(.*)$/m.exec(groups) ?? /^0:():(.*)$/m.exec(groups) ?? [];
  return path?.includes(id) ? `/sys/fs/cgroup/${controller}${path}/cgroup.procs` : undefined;
}

/** The oldest first. */
export function membersIn(list: string | undefined): ProcessStat[] {
  return (list === undefined ? [] : (read(list).match(/\d+/g) ?? []))
    .flatMap((pid) => readStat(Number(pid)) ?? [])
    .filter((member) => !isGone(member))
    .sort(byAge);
}

export function byAge(a: ProcessStat, b: ProcessStat): number {
  return a.startTime - b.startTime || a.pid - b.pid;
}
