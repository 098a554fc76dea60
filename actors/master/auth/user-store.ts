/**
 * Stores users and their grants. Changes take effect immediately, and are persisted in znodes for
 * the NATS servers, the agents and the next leader.
 */

import type { z } from 'zod';
import type { SecretSource } from '#protocol/auth/keyring.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import {
  type AgentLoginReply,
  type agentLoginRequest,
  EVERYBODY,
  type Grant,
  type Permission,
  type UserRecord,
  type UserReplies,
  type UserView,
  userRecord,
  type userRequests,
} from '#protocol/auth/user-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { WriteGroup } from '../../client/system/bundled-framework.ts';
import { RecordStore, ROOT } from '../../client/system/record-store.ts';
import type { RecordReader } from '../../client/tree-reader.ts';
import type { Ports, TrustedClock } from '../../ports/actor.ts';
import { type Caller, hasGrant, toAction } from '../../shared/auth/caller.ts';
import { RemovedNames } from '../../shared/auth/removed-names.ts';
import { type Holder, toHolder } from '../../shared/auth/shared-limit.ts';
import { deriveLogins, hasPassword } from '../../shared/auth/user-logins.ts';
import { passwordSha256 } from '../../shared/auth/user-password.ts';
import type { TombstoneTable } from '../model/tombstones.ts';
import { GrantStore } from './grant-store.ts';

export interface UserStoreDeps extends Pick<Ports, 'clock' | 'random'> {
  readonly trustedClock: TrustedClock;
  readonly digest: SecretSource;
  /** The account of `local`; undefined if it is root. */
  readonly localAccount: string | undefined;
}

/** Notified after a change that may have taken permissions from a user. */
export interface PermissionListener {
  onPermissionsChanged(): void;
}

/** Tasks find no account of this name. */
const EXPIRED_ACCOUNT = '(removed user)';

type Request<Name extends keyof typeof userRequests> = z.output<(typeof userRequests)[Name]>;

export class UserStore implements TombstoneTable<string> {
  listener: PermissionListener | undefined;
  private readonly deps: UserStoreDeps;
  private readonly users = new Map<string, UserRecord>();
  private readonly records = new RecordStore(treePaths.users);
  private expired = new RemovedNames();
  private hasExpiredUsers = false;
  private readonly expiredRecord = new RecordStore(treePaths.removedUsers);
  private readonly grants = new GrantStore();
  /** Caches the applicable grants by user. Cleared on each change. */
  private readonly grantsByUser = new Map<string, readonly Grant[]>();

  constructor(deps: UserStoreDeps) {
    this.deps = deps;
  }

  /** Throws AUTH_FAILED if the user does not exist or was removed. */
  authenticate(name: string, from: string): Caller {
    if (!this.has(name))
      throw new MesozooError(
        'AUTH_FAILED',
        `${JSON.stringify(name.slice(0, 80))} is not a user of this cluster: an operator can add users with "mesozoo user add"`,
      );
    return this.onBehalfOf(name, from);
  }

  /**
   * Returns a caller for something that acts later on its owner's behalf, such as a schedule or a
   * framework. It has no permissions once the owner is removed.
   */
  onBehalfOf(name: string, from = 'the cluster'): Caller {
    return { name, from, may: (right, role) => this.may(name, right, role) };
  }

  readonly getHolder = (name: string): Holder => toHolder(this.onBehalfOf(name));

  /** True if no user has ever been added. */
  get isEmpty(): boolean {
    return this.users.size === 0 && !this.hasExpiredUsers;
  }

  /** Removed users do not count. */
  get count(): number {
    return this.users.size - this.listTombstones().length;
  }

  maySubmitSomewhere(name: string): boolean {
    return (
      name === LOCAL_USER ||
      this.getGrants(name).some(({ right }) => right === 'submit' || right === 'operate')
    );
  }

  /** Authenticates a client of an agent's HTTP port; see `agentLoginRequest`. */
  authenticateAtAgent({
    name,
    passwordSha256: proof,
  }: z.output<typeof agentLoginRequest>): AgentLoginReply {
    const record = this.users.get(name);
    // Without `proof`, the client has already matched the agent's own credentials file. A name from
    // that file that has never been a user of the cluster acts as `local`.
    if (record?.isRemoved || (proof !== undefined && !hasPassword(this.getLogins(name), proof)))
      return {};
    if (record === undefined)
      return name !== LOCAL_USER && this.expired.has(name) ? {} : { owner: LOCAL_USER };
    return {
      owner: name,
      grants: this.getGrants(name),
      credentialVersion: this.getCredentialVersion(name),
    };
  }

  /** See `AgentLoginReply`. Returns undefined if the user does not exist. */
  getCredentialVersion(name: string): string | undefined {
    const record = this.find(name);
    return record && passwordSha256(`mark ${this.getLogins(name)[0]!.password}`).slice(0, 16);
  }

  has(name: string): boolean {
    return name === LOCAL_USER || this.find(name) !== undefined;
  }

  may(name: string, right: Permission, role?: string): boolean {
    return name === LOCAL_USER || hasGrant(this.getGrants(name), right, role);
  }

  /**
   * Returns the Unix account that an owner's tasks run as, even after the owner's removal.
   * Undefined only for `local` if its account is root.
   */
  getAccount(owner: string): string | undefined {
    if (owner === LOCAL_USER) return this.deps.localAccount;
    // The account of an expired user is no longer known, and the one with the user's name may be
    // somebody else's.
    return this.users.get(owner)?.account ?? (this.expired.has(owner) ? EXPIRED_ACCOUNT : owner);
  }

  /** Adds or updates a user. Throws BAD_REQUEST at the user limit. */
  add({ name, account, groups }: Request<'add'>): UserReplies['add'] {
    if (!this.has(name) && this.count >= limits.users)
      throw new MesozooError(
        'BAD_REQUEST',
        `cannot add the user: the limit of ${limits.users} users has been reached: remove some with "mesozoo user rm"`,
      );
    const existing = this.find(name);
    this.save(name, {
      ...(existing ?? { nonce: this.newNonce(), addedAtMs: this.deps.clock.wallMs() }),
      account: account ?? existing?.account ?? name,
      groups: [...new Set(groups ?? existing?.groups)],
      isOperator: false,
    });
    if (existing !== undefined) return this.view(name);
    return { ...this.view(name), password: this.password(name, false).password };
  }

  /** Removes the user and the user's grants. Tasks keep running. Throws NO_USER. */
  remove(name: string): UserReplies['remove'] {
    const record = this.user(name);
    this.grants.removeAllTo(name);
    const unusedSinceMs = this.deps.trustedClock.stampMs();
    this.save(name, { ...record, groups: [], nonce: '', isRemoved: true, unusedSinceMs });
    return { name };
  }

  listTombstones(): [string, UserRecord][] {
    return [...this.users].filter(([, { isRemoved }]) => isRemoved);
  }

  /**
   * Returns one removed user for each account that a current user has too. Without it the account
   * would identify that user, so the removed person could log in as them (`resolveOwner`).
   */
  listRemovedWithSharedAccount(): string[] {
    const current = this.users.values().filter(({ isRemoved }) => !isRemoved);
    const removed = new Map(this.listTombstones().map(([name, { account }]) => [account, name]));
    return [...current].flatMap(({ account }) => removed.get(account) ?? []);
  }

  setUnusedSince(name: string, unusedSinceMs: number | undefined): void {
    const record = { ...this.users.get(name)!, unusedSinceMs };
    this.users.set(name, record);
    this.records.put(name, record);
  }

  expire(name: string): void {
    // The stored names are damaged. They stay for a repair, which would not bring this one back.
    if (this.expiredRecord.skipped.has(ROOT)) return;
    this.expired.add(name);
    this.hasExpiredUsers = true;
    this.expiredRecord.put(ROOT, this.expired);
    this.users.delete(name);
    this.records.delete(name);
  }

  /** Throws NO_USER. */
  password(name: string, renew: boolean): UserReplies['password'] {
    const record = this.user(name);
    if (renew) this.save(name, { ...record, nonce: this.newNonce() });
    const [current, next] = this.getLogins(name);
    return { name, password: current!.password, ...(next && { next }) };
  }

  /** Throws NO_USER. */
  view(name: string): UserView {
    const { groups } = name === LOCAL_USER ? { groups: [] } : this.user(name);
    const account = this.getAccount(name);
    return {
      name,
      ...(account !== undefined && { account }),
      groups,
      isOperator: this.may(name, 'operate'),
      grants: name === LOCAL_USER ? [{ to: name, right: 'operate' }] : this.getGrants(name),
    };
  }

  list({ after = '', limit }: Request<'list'>): UserReplies['list'] {
    const names = [LOCAL_USER, ...this.users.keys()]
      .filter((name) => name > after && this.has(name))
      .sort();
    const users = names.slice(0, limit).map((name) => this.view(name));
    return { users, more: names.length > limit };
  }

  allGrants(): readonly Grant[] {
    return this.grants.all();
  }

  /** Throws NO_USER, or BAD_REQUEST as `GrantStore.add` does. */
  grant(grant: Grant): UserReplies['grant'] {
    const { to } = grant;
    const group = to.startsWith('@') ? to.slice(1) : undefined;
    if (group === undefined) this.user(to);
    this.grants.add(grant);
    this.onGrantsChanged();
    const isEmpty =
      group !== undefined &&
      group !== EVERYBODY &&
      ![...this.users.values()].some(({ groups }) => groups.includes(group));
    const note = `the group has no members yet: mesozoo user add NAME --group ${group}`;
    return { ...grant, notes: isEmpty ? [note] : [] };
  }

  /** Throws NO_GRANT. */
  revoke(grant: Grant): UserReplies['revoke'] {
    const { to, right, role } = grant;
    if (!this.grants.has(grant))
      throw new MesozooError(
        'NO_GRANT',
        `"${right}" was not granted to ${to} ${role === undefined ? 'for all roles' : `in "${role}"`}: "mesozoo grant" lists all grants`,
      );
    this.grants.remove(grant);
    this.onGrantsChanged();
    const remaining = to.startsWith('@') ? this.grants.findApplicable(to, []) : this.getGrants(to);
    const notes = remaining
      .filter((other) => hasGrant([other], right, role))
      .map(
        (other) => `${to} may still ${toAction(right)}: "${other.right}" is granted to ${other.to}`,
      );
    return { ...grant, notes };
  }

  /** Loads the users and grants that earlier leaders have stored. */
  recover(reader: RecordReader): void {
    this.grants.recover(reader);
    const load = (names: RemovedNames) => {
      this.expired = names;
      this.hasExpiredUsers = true;
    };
    this.expiredRecord.recover(reader, ROOT, (stored) => load(RemovedNames.parse(stored)), {
      onSkipped: () => load(RemovedNames.createFull()),
    });
    this.records.recoverAll(reader, (name, data) => this.users.set(name, userRecord.parse(data)));
  }

  /**
   * Grants are written first. If a failover separates the two writes, the next change corrects
   * `isOperator`. An expired name is written before its tombstone is deleted.
   */
  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    return [this.grants, this.expiredRecord, this.records].flatMap((one) => one.takeChanges(acl));
  }

  private find(name: string): UserRecord | undefined {
    const record = this.users.get(name);
    return record?.isRemoved ? undefined : record;
  }

  private user(name: string): UserRecord {
    const record = this.find(name);
    if (record !== undefined) return record;
    throw new MesozooError(
      'NO_USER',
      name === LOCAL_USER
        ? `"${name}" is the account that started the cluster: name a user`
        : `user "${name}" does not exist: "mesozoo user ls" lists all users`,
    );
  }

  private getGrants(name: string): readonly Grant[] {
    const record = this.find(name);
    if (record === undefined) return [];
    return this.grantsByUser.getOrInsertComputed(name, () =>
      this.grants.findApplicable(name, record.groups),
    );
  }

  private getLogins(name: string) {
    return deriveLogins(this.deps.digest, this.users, name);
  }

  private newNonce(): string {
    return Buffer.from(this.deps.random.bytes(12)).toString('hex');
  }

  private save(name: string, record: UserRecord): void {
    this.users.set(name, record);
    this.grantsByUser.delete(name);
    const saved = { ...record, isOperator: this.may(name, 'operate') };
    this.users.set(name, saved);
    this.records.put(name, saved);
    this.listener?.onPermissionsChanged();
  }

  private onGrantsChanged(): void {
    this.grantsByUser.clear();
    for (const [name, record] of this.users)
      if (record.isOperator !== this.may(name, 'operate')) this.save(name, record);
    this.listener?.onPermissionsChanged();
  }
}
