/** Where the hierarchies of cgroups are mounted, and where in each of them a process is. */
import { join, relative } from 'node:path';
import type { Version } from './settings.ts';

export interface Hierarchy {
  readonly version: Version;
  /** Empty for version 2, where each group has its own. */
  readonly controllers: readonly string[];
  /** Directories: the highest group that can be seen, and that of the process. */
  readonly top: string;
  readonly own: string;
}

/** From the texts of /proc/PID/mountinfo and /proc/PID/cgroup. A container sees only a part of each hierarchy. */
export function hierarchiesOf(mountinfo: string, cgroup: string): Hierarchy[] {
  const mounts = [...mountinfo.matchAll(/^\S+ \S+ \S+ (\S+) (\S+) .* - (cgroup2?) \S+ (\S+)$/gm)];
  return [...cgroup.matchAll(/^\d+:([^:]*):(.*)$/gm)].flatMap(([, names, path]) => {
    const controllers = names ? names.split(',') : [];
    const mount = mounts.find(
      ([, root, , type, options]) =>
        (names ? options!.split(',').includes(controllers[0]!) : type === 'cgroup2') &&
        !relative(unescaped(root!), path!).startsWith('..'),
    );
    if (mount === undefined) return [];
    const top = unescaped(mount[2]!);
    const own = join(top, relative(unescaped(mount[1]!), path!));
    return [{ version: names ? 1 : 2, controllers, top, own }];
  });
}

function unescaped(path: string): string {
  return path.replace(/\\([0-7]{3})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 8)));
}
