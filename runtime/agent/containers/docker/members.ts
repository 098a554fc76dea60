/**
 * Lists a container's processes from the host's files, so that they can be measured and signalled
 * without the engine.
 */
import { readdirSync } from 'node:fs';
import { read } from '../../cgroups/files.ts';
import { readNamespace } from '../../linux/namespaces.ts';
import { compareByAge, isGone, type ProcessStat, readStat } from '../../linux/proc.ts';

/** Returns the live processes, oldest first. */
export type MemberList = () => ProcessStat[];

/** Returns undefined if `pid` is not, or no longer, a visible process of container `id`. */
export function findMemberList(id: string, pid: number): MemberList | undefined {
  const groups = read(`/proc/${pid}/cgroup`);
  const [, controller, path] =
    /^\d+:(pids):(.*)$/m.exec(groups) ?? /^0:():(.*)$/m.exec(groups) ?? [];
  if (path?.includes(id))
    return () => readMembers(`/sys/fs/cgroup/${controller}${path}/cgroup.procs`);
  // A rootless engine may have no cgroups. Every engine mounts files that are named by the id.
  const ownFile = new RegExp(`/${id}/\\S+ /etc/`);
  const isInside = () => ownFile.test(read(`/proc/${pid}/mountinfo`));
  const namespace = readNamespace(pid, 'mnt');
  if (namespace === undefined || !isInside()) return undefined;
  return () => {
    const pids = readdirSync('/proc').filter(
      (name) => /^\d/.test(name) && readNamespace(Number(name), 'mnt') === namespace,
    );
    // The kernel gives the number of an ended namespace to the next one.
    return isInside() ? readLive(pids) : [];
  };
}

export function readMembers(procsFile: string): ProcessStat[] {
  return readLive(read(procsFile).match(/\d+/g) ?? []);
}

function readLive(pids: readonly string[]): ProcessStat[] {
  return pids
    .flatMap((pid) => readStat(Number(pid)) ?? [])
    .filter((member) => !isGone(member))
    .sort(compareByAge);
}
