/**
 * Stores role settings. Changes are validated, take effect immediately, and are persisted in znodes
 * for the next leader.
 */

import type { PolicyName, RoleReplies, RoleView, SetRole } from '#protocol/cluster/role-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { type Quantities, toAmounts } from '#protocol/resources/quantities.ts';
import { validateRoleName } from '#protocol/resources/role-names.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { WriteGroup } from '../../client/system/bundled-framework.ts';
import { getParentName, RecordStore, ROOT } from '../../client/system/record-store.ts';
import type { RecordReader } from '../../client/tree-reader.ts';
import type { Allocator } from '../scheduling/allocator/allocator.ts';
import type { Loans } from '../scheduling/ledger/loans.ts';
import { DEFAULT_SETTINGS, type Role } from '../scheduling/roles/role.ts';
import type { Roles } from '../scheduling/roles/roles.ts';
import {
  sumGuarantees,
  validateNoNewOvercommit,
  validateWithinMaxima,
} from './quota-validation.ts';
import {
  applyUpdate,
  decodeSettings,
  describeIgnored,
  encodeSettings,
  toSettingsView,
} from './role-settings.ts';

export interface RoleStoreDeps {
  readonly roles: Roles;
  readonly allocator: Pick<Allocator, 'settingsChanged' | 'queries'>;
  readonly loans?: Loans | undefined;
  readonly policy: () => PolicyName;
}

export class RoleStore {
  private readonly deps: RoleStoreDeps;
  /** A role's znode is a child of its parent role's, which is empty unless that has settings. */
  private readonly znodes = new RecordStore(treePaths.roles);
  /** The roles with unsaved changes. */
  private dirty = new Set<string>();

  constructor(deps: RoleStoreDeps) {
    this.deps = deps;
  }

  /** Throws BAD_REQUEST, without changing anything, if the settings are invalid. */
  set(request: SetRole): RoleReplies['set'] {
    const { roles, policy } = this.deps;
    const { role } = request;
    this.setAll([request]);
    return {
      role,
      settings: toSettingsView(roles.find(role)!.settings),
      notes: describeIgnored(policy(), request),
    };
  }

  /**
   * Applies all changes or none. They are validated together, so one role may gain what another
   * gives up. Throws BAD_REQUEST.
   */
  setAll(requests: readonly SetRole[]): void {
    const { roles, allocator } = this.deps;
    const getSettings = (role?: Role) => (role?.isConfigured ? role.settings : undefined);
    const before = new Map(requests.map(({ role }) => [role, getSettings(roles.find(role))]));
    this.enforceRoleLimit([...before.values()].filter((one) => one === undefined).length);
    const guarantees = sumGuarantees(roles);
    for (const { role, force: _, ...update } of requests)
      roles.set(role, applyUpdate(before.get(role) ?? DEFAULT_SETTINGS, update));
    const error = this.validate(requests, guarantees);
    for (const [name, settings] of before)
      if (error === undefined) this.dirty.add(name);
      else if (settings === undefined) roles.unset(name);
      else roles.set(name, settings);
    if (error !== undefined) throw new MesozooError('BAD_REQUEST', error);
    allocator.settingsChanged();
  }

  /** A role that is in use continues with the default settings. Throws NO_ROLE. */
  remove(name: string): RoleReplies['remove'] {
    const { roles, allocator } = this.deps;
    if (roles.find(name) === undefined && !this.znodes.has(name))
      throw new MesozooError(
        'NO_ROLE',
        `role "${name}" does not exist: it has no settings and is not in use`,
      );
    roles.unset(name);
    this.dirty.add(name);
    allocator.settingsChanged();
    return { role: name };
  }

  /** Lists roles in depth-first order: each role comes directly before its descendants. */
  list({ after, limit }: { readonly after?: string | undefined; readonly limit: number }) {
    const { roles, allocator } = this.deps;
    const from = after === undefined ? '' : toSortKey(after);
    const found = [...roles.all()]
      .map((role) => ({ role, sortKey: toSortKey(role.name) }))
      .filter(({ sortKey }) => sortKey > from)
      .sort((a, b) => (a.sortKey < b.sortKey ? -1 : 1));
    const waiting = allocator.queries.countPendingByRole();
    const page = found.slice(0, limit).map(({ role }) => this.view(role, waiting.get(role) ?? 0));
    return { roles: page, more: found.length > limit } satisfies RoleReplies['list'];
  }

  /** Loads the roles that earlier leaders have stored, and applies each as it arrives. */
  recover(reader: RecordReader): void {
    // The root znode is missing if no role has ever been stored.
    this.znodes.readData(reader, ROOT, (data) => data && this.recoverBelow(reader, ROOT));
  }

  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    const changes = this.dirty;
    if (changes.size === 0) return [];
    this.dirty = new Set();
    const { roles } = this.deps;
    const isSet = (name: string) => roles.find(name)?.isConfigured === true;
    return [...changes]
      .map((name) =>
        isSet(name)
          ? this.znodes.buildPut(name, encodeSettings(roles.find(name)!.settings), acl)
          : this.buildRemoval(name, isSet, acl),
      )
      .filter((group) => group.length > 0);
  }

  countConfigured(): number {
    return [...this.deps.roles.all()].filter(({ isConfigured }) => isConfigured).length;
  }

  private enforceRoleLimit(added: number): void {
    if (added > 0 && this.countConfigured() + added > limits.roles)
      throw new MesozooError(
        'BAD_REQUEST',
        `the limit of ${limits.roles} roles with settings has been reached: remove some first`,
      );
  }

  private validate(
    requests: readonly SetRole[],
    before: ReturnType<typeof sumGuarantees>,
  ): string | undefined {
    const { roles } = this.deps;
    for (const { role, guarantee, maximum, force } of requests) {
      const { timeoutSecondsDefault = 0, timeoutSecondsMax = Infinity } =
        roles.find(role)!.settings;
      if (timeoutSecondsDefault > timeoutSecondsMax)
        return `the default time limit of the role "${role}", ${timeoutSecondsDefault} s, would exceed its longest, ${timeoutSecondsMax} s: change both`;
      if (guarantee === undefined && maximum === undefined) continue;
      const over = validateWithinMaxima(roles, roles.find(role)!, force);
      if (over !== undefined) return formatInvalidField(guarantee ? 'guarantee' : 'maximum', over);
    }
    if (requests.every(({ guarantee, force }) => guarantee === undefined || force))
      return undefined;
    const overcommit = validateNoNewOvercommit(before, sumGuarantees(roles));
    return (
      overcommit &&
      formatInvalidField('guarantee', `${overcommit} at the moment ("force" sets it anyway)`)
    );
  }

  private view(role: Role, waiting: number): RoleView {
    const { roles, loans } = this.deps;
    const lent = loans?.roles.get(role);
    // The loans of offer-based frameworks have no user.
    const borrowing = (lent?.loans.size ?? 0) - (lent?.byUser.get('')?.count ?? 0);
    return {
      role: role.name,
      isSet: role.isConfigured,
      settings: toSettingsView(role.settings),
      guaranteed: toAmounts(roundDown(roles.getGuarantee(role))),
      allocated: toAmounts(role.allocated.quantities),
      ...(lent && { lent: toAmounts(lent.quantities) }),
      tasks: role.tasks + borrowing,
      waiting,
    };
  }

  /** Also deletes ancestors that existed only for this role. A znode with children is emptied. */
  private buildRemoval(name: string, isSet: (name: string) => boolean, acl: AclEntry[]) {
    const { znodes } = this;
    if (!znodes.has(name)) return [];
    if (znodes.hasChildren(name)) return znodes.buildPut(name, '', acl);
    const writes = znodes.buildDelete(name);
    const isUnused = (at: string) => at !== ROOT && !isSet(at) && !znodes.hasChildren(at);
    for (let at = getParentName(name); isUnused(at); at = getParentName(at))
      writes.push(...znodes.buildDelete(at));
    return writes;
  }

  private recoverBelow(reader: RecordReader, parent: string): void {
    reader.children(this.znodes.getPath(parent), (part) => {
      const name = parent === ROOT ? part : `${parent}/${part}`;
      if (validateRoleName(name) !== undefined) {
        this.znodes.skip(reader, name, 'its name is not that of a role');
        return;
      }
      this.znodes.readData(reader, name, (data) => {
        if (data === undefined) return;
        if (data.length > 0) this.recoverOne(reader, name, data);
        this.recoverBelow(reader, name);
      });
    });
  }

  /**
   * Unparsable data can only come from a manual write with the system secret. It is logged and left
   * in place.
   */
  private recoverOne(reader: RecordReader, name: string, data: Uint8Array): void {
    const { roles } = this.deps;
    try {
      roles.set(name, decodeSettings(data));
    } catch (error) {
      this.znodes.skip(reader, name, error);
    }
  }
}

function formatInvalidField(field: string, reason: string): string {
  return `the field "${field}" is not valid: ${reason}`;
}

/** Sorts `a/b` after `a` and before `a-b`. */
function toSortKey(name: string): string {
  return name.replaceAll('/', '\0');
}

/** Rounds down, because shares produce fractions of the smallest quantity. */
function roundDown(quantities: Quantities): Quantities {
  return Object.fromEntries(
    Object.entries(quantities).map(([name, quantity]) => [name, Math.floor(quantity)]),
  );
}
