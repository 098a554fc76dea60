/**
 * The znodes that the ZooKeeper port withholds from ordinary clients while the cluster requires
 * credentials. Their ACLs let everyone read, which is meant for clients that NATS has
 * authenticated; this port admits anyone.
 */
import { treePaths } from '#protocol/znodes/paths.ts';

export type Access = 'read' | 'write';

/**
 * Mesos clients find the leading master by reading `/mesos`. Its ACL does not protect it from a
 * write: the parent's ACL decides whether it may be deleted while it is empty, and created again.
 */
export function isSystemPath(path: string, access: Access): boolean {
  return (
    isWithin(path, treePaths.root) || (access === 'write' && isWithin(path, treePaths.masters))
  );
}

export function isWithin(path: string, top: string): boolean {
  return path.startsWith(top) && (path.length === top.length || path[top.length] === '/');
}
