/** What roles hold, and by which bound one is held back: added up from the tree, launch by launch. */

import {
  add,
  type Quantities,
  quantitiesOf,
  type Tally,
  tally,
} from '../../../protocol/resources/quantities.ts';
import type { ResourceRequest, Resources } from '../../../protocol/resources/resources.ts';
import { DEFAULT_ROLE } from '../../../protocol/resources/role-names.ts';
import { readBound } from '../../../protocol/resources/role-quota.ts';
import type { SchedulingTree } from './tree.ts';

/** `a/b` lies in `a`: from above. */
export function pathOf(role: string): readonly string[] {
  const parts = role.split('/');
  return parts.map((_, index) => parts.slice(0, index + 1).join('/'));
}

export function heldIn(tree: SchedulingTree, role: string): { held: Quantities; tasks: number } {
  const held: Tally = tally();
  let tasks = 0;
  for (const { node } of tree.launches.values()) {
    if (!`${node.role ?? DEFAULT_ROLE}/`.startsWith(`${role}/`)) continue;
    add(held, quantitiesOf(node.resources));
    // What is launched out of offers counts for nobody.
    if (node.user !== '') tasks += 1;
  }
  return { held, tasks };
}

/**
 * The bound that a role or one above it passes when so much more is held there, in words. Maxima that are parts are left
 * out: what they come to depends on which agents the master knows.
 */
export function passedBound(
  tree: SchedulingTree,
  role: string,
  more: { readonly resources: Resources | ResourceRequest; readonly isHeld: boolean },
): string | undefined {
  const need = quantitiesOf(more.resources);
  for (const name of pathOf(role)) {
    const settings = tree.roles.get(name);
    if (settings === undefined) continue;
    const { held, tasks } = heldIn(tree, name);
    const ofMore = more.isHeld ? 0 : 1;
    // There is one user.
    const tasksMax = Math.min(
      settings.tasksMax ?? Number.POSITIVE_INFINITY,
      settings.tasksPerUserMax ?? Number.POSITIVE_INFINITY,
    );
    if (tasks + ofMore > tasksMax)
      return `${name} runs ${tasks + ofMore} tasks, and may run ${tasksMax}`;
    const maximum = settings.maximum === undefined ? undefined : readBound(settings.maximum);
    if (maximum === undefined || !('amounts' in maximum)) continue;
    for (const [resource, most] of Object.entries(maximum.amounts)) {
      const sum = (held[resource] ?? 0) + ofMore * (need[resource] ?? 0);
      if ((need[resource] ?? 0) > 0 && sum > most)
        return `${name} holds ${sum / 1000} ${resource}, and its maximum is ${settings.maximum}`;
    }
  }
  return undefined;
}
