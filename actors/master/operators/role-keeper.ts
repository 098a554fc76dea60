/** Roles as operators set them: checked, in effect at once, and kept in the tree for the next leader. */

import type {
  PolicyName,
  RoleReplies,
  RoleView,
  SetRole,
} from '../../../protocol/cluster/role-api.ts';
import { roleProblem } from '../../../protocol/cluster/role-names.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { amountsOf, type Quantities } from '../../../protocol/resources/quantities.ts';
import type { AclEntry } from '../../../protocol/znodes/operations.ts';
import type { TreeReader } from '../../client/tree-reader.ts';
import type { Logger } from '../../ports/actor.ts';
import type { WriteGroup } from '../../shared/scheduler/bundled.ts';
import type { Allocator } from '../scheduling/allocator/allocator.ts';
import { DEFAULT_SETTINGS, type Role } from '../scheduling/roles/role.ts';
import type { Roles } from '../scheduling/roles/roles.ts';
import { newlyTooMuch, overMaximum, promisesIn } from './promises.ts';
import { pathOf, ROOT, RoleNodes } from './role-nodes.ts';
import { changedBy, decodeSettings, encodeSettings, ignoredBy, viewOf } from './settings.ts';

export interface RoleKeeperDeps {
  readonly roles: Roles;
  readonly allocator: Pick<Allocator, 'settingsChanged' | 'waitingByRole'>;
  readonly log: Logger;
  readonly policy: () => PolicyName;
}

export class RoleKeeper {
  private readonly deps: RoleKeeperDeps;
  private readonly nodes = new RoleNodes();
  /** Names of those that the tree does not have as they are. */
  private dirty = new Set<string>();

  constructor(deps: RoleKeeperDeps) {
    this.deps = deps;
  }

  /** Throws BAD_REQUEST for what cannot be kept, and then nothing has changed. */
  set(request: SetRole): RoleReplies['set'] {
    const { roles, policy } = this.deps;
    const { role } = request;
    this.setAll([request]);
    return {
      role,
      settings: viewOf(roles.find(role)!.settings),
      notes: ignoredBy(policy(), request),
    };
  }

  /** All or none, judged together: one role may get what another gives up. Throws BAD_REQUEST. */
  setAll(requests: readonly SetRole[]): void {
    const { roles, allocator } = this.deps;
    const settingsOf = (role?: Role) => (role?.isSet ? role.settings : undefined);
    const before = new Map(requests.map(({ role }) => [role, settingsOf(roles.find(role))]));
    this.refuseTooMany([...before.values()].filter((one) => one === undefined).length);
    const promises = promisesIn(roles);
    for (const { role, force: _, ...given } of requests)
      roles.set(role, changedBy(before.get(role) ?? DEFAULT_SETTINGS, given));
    const problem = this.problemOf(requests, promises);
    for (const [name, settings] of before)
      if (problem === undefined) this.dirty.add(name);
      else if (settings === undefined) roles.unset(name);
      else roles.set(name, settings);
    if (problem !== undefined) throw new MesozooError('BAD_REQUEST', problem);
    allocator.settingsChanged();
  }

  /** Whoever uses the role goes on with the defaults. Throws NO_ROLE. */
  remove(name: string): RoleReplies['remove'] {
    const { roles, allocator } = this.deps;
    if (roles.find(name) === undefined && !this.nodes.has(name))
      throw new MesozooError('NO_ROLE', `nobody uses a role "${name}", and nobody has set it`);
    roles.unset(name);
    this.dirty.add(name);
    allocator.settingsChanged();
    return { role: name };
  }

  /** In the order of the tree: a role comes right before those below it. */
  list({ after, limit }: { readonly after?: string | undefined; readonly limit: number }) {
    const { roles, allocator } = this.deps;
    const from = after === undefined ? '' : placeOf(after);
    const found = [...roles.all()]
      .map((role) => ({ role, place: placeOf(role.name) }))
      .filter(({ place }) => place > from)
      .sort((a, b) => (a.place < b.place ? -1 : 1));
    const waiting = allocator.waitingByRole();
    const page = found.slice(0, limit).map(({ role }) => this.view(role, waiting.get(role) ?? 0));
    return { roles: page, more: found.length > limit } satisfies RoleReplies['list'];
  }

  /** Asks for what a former leader has left, and puts it in effect as it comes. */
  recover(reader: Pick<TreeReader, 'get' | 'children'>): void {
    reader.get(pathOf(ROOT), (data) => {
      if (data === undefined) return;
      this.nodes.found(ROOT);
      this.recoverBelow(reader, ROOT);
    });
  }

  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    const changes = this.dirty;
    if (changes.size === 0) return [];
    this.dirty = new Set();
    const { roles } = this.deps;
    const isSet = (name: string) => roles.find(name)?.isSet === true;
    return [...changes]
      .map((name) =>
        isSet(name)
          ? this.nodes.save(name, encodeSettings(roles.find(name)!.settings), acl)
          : this.nodes.remove(name, isSet),
      )
      .filter((group) => group.length > 0);
  }

  private refuseTooMany(added: number): void {
    if (added === 0) return;
    let count = added;
    for (const { isSet } of this.deps.roles.all()) if (isSet) count++;
    if (count > limits.roles)
      throw new MesozooError(
        'BAD_REQUEST',
        `${limits.roles} roles have settings, and there can be no more: remove some first`,
      );
  }

  private problemOf(
    requests: readonly SetRole[],
    before: ReturnType<typeof promisesIn>,
  ): string | undefined {
    const { roles } = this.deps;
    for (const { role, guarantee, maximum, force } of requests) {
      if (guarantee === undefined && maximum === undefined) continue;
      const over = overMaximum(roles, roles.find(role)!, force);
      if (over !== undefined) return notValid(guarantee ? 'guarantee' : 'maximum', over);
    }
    if (requests.every(({ guarantee, force }) => guarantee === undefined || force))
      return undefined;
    const tooMuch = newlyTooMuch(before, promisesIn(roles));
    return tooMuch && notValid('guarantee', `${tooMuch} at the moment ("force" sets it anyway)`);
  }

  private view(role: Role, waiting: number): RoleView {
    const { roles } = this.deps;
    return {
      role: role.name,
      isSet: role.isSet,
      settings: viewOf(role.settings),
      guaranteed: amountsOf(whole(roles.guaranteeOf(role))),
      held: amountsOf(role.held.quantities),
      tasks: role.tasks,
      waiting,
    };
  }

  private recoverBelow(reader: Pick<TreeReader, 'get' | 'children'>, parent: string): void {
    reader.children(pathOf(parent), (part) => {
      const name = parent === ROOT ? part : `${parent}/${part}`;
      if (roleProblem(name) !== undefined) {
        this.deps.log.error('znode is no role', { name });
        return;
      }
      reader.get(pathOf(name), (data) => {
        if (data === undefined) return;
        this.nodes.found(name);
        if (data.length > 0) this.recoverOne(name, data);
        this.recoverBelow(reader, name);
      });
    });
  }

  /** No master writes what is not readable: somebody with the system's secret did. It stays where it is. */
  private recoverOne(name: string, data: Uint8Array): void {
    const { roles, log } = this.deps;
    try {
      roles.set(name, decodeSettings(data));
    } catch (error) {
      log.error('settings of a role are not readable', { name, error: String(error) });
    }
  }
}

function notValid(field: string, why: string): string {
  return `the field "${field}" is not valid: ${why}`;
}

/** `a/b` comes after `a` and before `a-b`. */
function placeOf(name: string): string {
  return name.replaceAll('/', '\0');
}

/** Shares come to fractions of the smallest quantity. */
function whole(quantities: Quantities): Quantities {
  return Object.fromEntries(
    Object.entries(quantities).map(([name, quantity]) => [name, Math.floor(quantity)]),
  );
}
