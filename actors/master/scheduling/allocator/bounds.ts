/** What roles may have at the most, and users in them: whom that holds back, and why. */

import { inUnits, passes } from '../../../../protocol/resources/quantities.ts';
import type { Ledger } from '../ledger/ledger.ts';
import type { Role } from '../roles/role.ts';
import { isOverLimit } from '../roles/user-limit.ts';
import type { Headroom } from './headroom.ts';
import type { Group, RequestTurn } from './request-line.ts';

export interface BoundMet {
  readonly role: string;
  /** What follows "the role has". */
  readonly words: string;
  /** The field of the role's settings. */
  readonly setting: 'tasksMax' | 'tasksPerUserMax' | 'maximum' | 'userLimit' | 'guarantee';
  /** The request alone is more than that allows. */
  readonly isTooLarge: boolean;
}

export class Bounds {
  private readonly ledger: Ledger;
  private readonly headroom: Headroom;
  /** Groups that were found to meet the bound of a role, by that role. */
  private readonly heldBack = new Map<Role, Set<Group>>();

  constructor(ledger: Ledger, headroom: Headroom) {
    this.headroom = headroom;
    this.ledger = ledger;
  }

  /** The first role on its way up of which it would pass a bound; the root for the guarantees of others. */
  boundOf({ request, group }: RequestTurn): Role | undefined {
    const { roles } = this.ledger;
    const { shape } = group;
    const { gang } = shape;
    for (const role of group.line.account.role.path) {
      const { tasksMax, tasksPerUserMax, userLimit } = role.settings;
      if (tasksMax !== undefined && role.tasks + gang.parts > tasksMax) return role;
      if (
        tasksPerUserMax !== undefined &&
        tasksOf(role, request.user) + gang.parts > tasksPerUserMax
      )
        return role;
      const maximum = roles.maximumOf(role);
      if (maximum !== undefined && passes(role.held.quantities, shape.quantities, maximum))
        return role;
      if (userLimit === undefined) continue;
      const held = this.ledger.heldByUser(role);
      if (isOverLimit(userLimit, roles, role, held, request.user)) return role;
    }
    return this.keptFrom(group) === undefined ? undefined : roles.root;
  }

  /** The resource of which it would take what is kept for other roles. */
  private keptFrom({ line, shape }: Group): string | undefined {
    const left = this.headroom.leftFor(line.account.role);
    return left && shape.isPossible ? passes({}, shape.quantities, left) : undefined;
  }

  /** The same, in words. */
  explain(turn: RequestTurn): BoundMet | undefined {
    const role = this.boundOf(turn);
    if (role === undefined) return undefined;
    if (role.parent === undefined) {
      const name = this.keptFrom(turn.group)!;
      const [other] = this.headroom.keptFor(turn.group.line.account.role, name);
      const words = `a guarantee of ${name} that it does not use, and so much is kept free for it`;
      return { role: other!.name, words, setting: 'guarantee', isTooLarge: false };
    }
    const { tasksMax, tasksPerUserMax } = role.settings;
    const { user } = turn.request;
    const { parts } = turn.group.shape.gang;
    const ofIt = parts === 1 ? '' : `, and this one has ${parts} parts`;
    const met = (setting: BoundMet['setting'], isTooLarge: boolean, words: string) => ({
      role: role.name,
      words,
      setting,
      isTooLarge,
    });
    if (tasksMax !== undefined && role.tasks + parts > tasksMax)
      return met(
        'tasksMax',
        parts > tasksMax,
        `${tasksText(role.tasks)}, and may run ${tasksMax}${ofIt}`,
      );
    const ofUser = tasksOf(role, user);
    if (tasksPerUserMax !== undefined && ofUser + parts > tasksPerUserMax)
      return met(
        'tasksPerUserMax',
        parts > tasksPerUserMax,
        `${tasksText(ofUser)} of ${user}, who may run ${tasksPerUserMax} there${ofIt}`,
      );
    const maximum = this.ledger.roles.maximumOf(role) ?? {};
    const { quantities } = turn.group.shape;
    const tooLargeIn = passes({}, quantities, maximum);
    const name = tooLargeIn ?? passes(role.held.quantities, quantities, maximum);
    if (name === undefined)
      return met('userLimit', false, `given ${user} all that one user may have`);
    const [most, held, wanted] = [maximum, role.held.quantities, quantities].map((some) =>
      inUnits(some[name] ?? 0),
    );
    return met(
      'maximum',
      tooLargeIn !== undefined,
      `a maximum of ${name}=${most} and holds ${held}; this one needs ${wanted}`,
    );
  }

  /** Nobody of the group is looked at until `release`. */
  holdBack(group: Group, role: Role): void {
    group.boundedBy = role;
    const groups = this.heldBack.get(role) ?? new Set();
    this.heldBack.set(role, groups.add(group));
  }

  /** Nobody of it waits any more. */
  forget(group: Group): void {
    if (group.boundedBy !== undefined) this.heldBack.get(group.boundedBy)?.delete(group);
  }

  /** The role holds less, or may hold more: those that it held back are to be looked at again. */
  release(role: Role): Iterable<Group> {
    const groups = this.heldBack.get(role);
    if (groups === undefined) return [];
    this.heldBack.delete(role);
    for (const group of groups) group.boundedBy = undefined;
    return groups;
  }

  roles(): readonly Role[] {
    return [...this.heldBack.keys()];
  }
}

function tasksText(count: number): string {
  return count === 1 ? '1 task' : `${count} tasks`;
}

function tasksOf(role: Role, user: string): number {
  return role.tasksOf.get(user) ?? 0;
}
