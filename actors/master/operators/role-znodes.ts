/**
 * Tracks the znodes under `/mesozoo/roles` and generates the writes that change them. A role's
 * znode is a child of its parent role's.
 */
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { Write, WriteGroup } from '../../client/system/bundled-framework.ts';

/** The name for `/mesozoo/roles` itself, which is created with the first role. */
export const ROOT = '';

export function getRolePath(name: string): string {
  return name === ROOT ? treePaths.roles : treePaths.role(name);
}

export class RoleZnodes {
  /** Maps each existing znode's role name to its children. */
  private readonly childrenByRole = new Map<string, Set<string>>();

  has(name: string): boolean {
    return this.childrenByRole.has(name);
  }

  /** Records that the znode exists. Ancestors must be recorded first. */
  markExisting(name: string): void {
    this.childrenByRole.set(name, new Set());
    if (name !== ROOT) this.childrenByRole.get(getParent(name))!.add(name);
  }

  save(name: string, data: string, acl: AclEntry[]): WriteGroup {
    if (this.has(name)) return [{ op: 'set', path: getRolePath(name), data }];
    const missing = [name];
    while (missing[0] !== ROOT && !this.has(getParent(missing[0]!)))
      missing.unshift(getParent(missing[0]!));
    return missing.map((each): Write => {
      this.markExisting(each);
      return { op: 'create', path: getRolePath(each), data: each === name ? data : '', acl };
    });
  }

  /**
   * Also deletes ancestors that existed only for this role. A znode with children is emptied
   * instead.
   */
  remove(name: string, isSet: (name: string) => boolean): WriteGroup {
    const children = this.childrenByRole.get(name);
    if (children === undefined) return [];
    if (children.size > 0) return [{ op: 'set', path: getRolePath(name), data: '' }];
    const group: Write[] = [];
    for (
      let at = name;
      at !== ROOT && this.childrenByRole.get(at)!.size === 0;
      at = getParent(at)
    ) {
      if (at !== name && isSet(at)) break;
      group.push({ op: 'delete', path: getRolePath(at) });
      this.childrenByRole.delete(at);
      this.childrenByRole.get(getParent(at))!.delete(at);
    }
    return group;
  }
}

function getParent(name: string): string {
  const slash = name.lastIndexOf('/');
  return slash < 0 ? ROOT : name.slice(0, slash);
}
