/** Which znodes there are under `/mesozoo/roles`, and what writes change them. A role's znode lies in its parent's. */
import type { AclEntry } from '../../../protocol/znodes/operations.ts';
import { treePaths } from '../../../protocol/znodes/paths.ts';
import type { Write, WriteGroup } from '../../shared/scheduler/bundled.ts';

/** Of `/mesozoo/roles` itself, which trees of before do not have. */
export const ROOT = '';

export function pathOf(name: string): string {
  return name === ROOT ? treePaths.roles : treePaths.role(name);
}

export class RoleNodes {
  /** Name → those right below it. */
  private readonly there = new Map<string, Set<string>>();

  has(name: string): boolean {
    return this.there.has(name);
  }

  /** The tree has it. Those above it come first. */
  found(name: string): void {
    this.there.set(name, new Set());
    if (name !== ROOT) this.there.get(above(name))!.add(name);
  }

  save(name: string, data: string, acl: AclEntry[]): WriteGroup {
    if (this.has(name)) return [{ op: 'set', path: pathOf(name), data }];
    const missing = [name];
    while (missing[0] !== ROOT && !this.has(above(missing[0]!)))
      missing.unshift(above(missing[0]!));
    return missing.map((each): Write => {
      this.found(each);
      return { op: 'create', path: pathOf(each), data: each === name ? data : '', acl };
    });
  }

  /** With those above that were there for it alone. One that has others below it stays, empty. */
  remove(name: string, isSet: (name: string) => boolean): WriteGroup {
    const below = this.there.get(name);
    if (below === undefined) return [];
    if (below.size > 0) return [{ op: 'set', path: pathOf(name), data: '' }];
    const group: Write[] = [];
    for (let at = name; at !== ROOT && this.there.get(at)!.size === 0; at = above(at)) {
      if (at !== name && isSet(at)) break;
      group.push({ op: 'delete', path: pathOf(at) });
      this.there.delete(at);
      this.there.get(above(at))!.delete(at);
    }
    return group;
  }
}

function above(name: string): string {
  const slash = name.lastIndexOf('/');
  return slash < 0 ? ROOT : name.slice(0, slash);
}
