/** Finds where the cgroup hierarchies are mounted, and a process's cgroup in each. */
import { join, relative } from 'node:path';
import { read } from './files.ts';
import type { Version } from './settings.ts';

export interface Hierarchy {
  readonly version: Version;
  /** Empty for cgroup v2, where controllers are enabled per cgroup. */
  readonly controllers: readonly string[];
  /** The directories of the highest visible cgroup and of the process's own cgroup. */
  readonly top: string;
  readonly own: string;
}

export function readOwnHierarchies(): Hierarchy[] {
  return parseHierarchies(read('/proc/self/mountinfo'), read('/proc/self/cgroup'));
}

/**
 * Parses the contents of /proc/PID/mountinfo and /proc/PID/cgroup. A container sees only a subtree
 * of each hierarchy.
 */
export function parseHierarchies(mountinfo: string, cgroup: string): Hierarchy[] {
  const mounts = [...mountinfo.matchAll(/^\S+ \S+ \S+ (\S+) (\S+) .* - (cgroup2?) \S+ (\S+)$/gm)];
  return [...cgroup.matchAll(/^\d+:([^:]*):(.*)$/gm)].flatMap(([, names, path]) => {
    const controllers = names ? names.split(',') : [];
    const mount = mounts.find(
      ([, root, , type, options]) =>
        (names ? options!.split(',').includes(controllers[0]!) : type === 'cgroup2') &&
        !relative(unescapePath(root!), path!).startsWith('..'),
    );
    if (mount === undefined) return [];
    const top = unescapePath(mount[2]!);
    const own = join(top, relative(unescapePath(mount[1]!), path!));
    return [{ version: names ? 1 : 2, controllers, top, own }];
  });
}

function unescapePath(path: string): string {
  return path.replace(/\\([0-7]{3})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 8)));
}
