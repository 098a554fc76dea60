/** Users and what they may do: in effect at once, and kept in the tree for NATS' servers, agents and the next leader. */
import type { z } from 'zod';
import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import {
  type AgentLoginReply,
  type agentLoginRequest,
  EVERYBODY,
  type Grant,
  type Right,
  type UserRecord,
  type UserReplies,
  type UserView,
  userRecord,
  type userRequests,
} from '../../../protocol/auth/user-api.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { AclEntry } from '../../../protocol/znodes/operations.ts';
import { treePaths } from '../../../protocol/znodes/paths.ts';
import type { TreeReader } from '../../client/tree-reader.ts';
import type { Clock, Logger, Random } from '../../ports/actor.ts';
import { allows, type Caller } from '../../shared/auth/caller.ts';
import { passwordOf, passwordSha256 } from '../../shared/auth/user-password.ts';
import type { WriteGroup } from '../../shared/scheduler/bundled.ts';
import { TreeRecords } from '../leadership/tree-records.ts';
import { Grants } from './grants.ts';

export interface PeopleDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  readonly digest: string;
  /** Undefined for root. */
  readonly localAccount: string | undefined;
  /** Somebody may have less rights than before. */
  readonly changed: () => void;
}

type Request<Name extends keyof typeof userRequests> = z.output<(typeof userRequests)[Name]>;

export class People {
  private readonly deps: PeopleDeps;
  private readonly users = new Map<string, UserRecord>();
  private readonly kept = new TreeRecords<string>(treePaths.users);
  private readonly grants = new Grants();
  /** By user, so that a request costs no search; forgotten with each change. */
  private readonly granted = new Map<string, readonly Grant[]>();

  constructor(deps: PeopleDeps) {
    this.deps = deps;
  }

  /** Throws AUTH_FAILED for one who is no user, or none any more. */
  callerOf(name: string, from: string): Caller {
    if (!this.has(name))
      throw new MesozooError(
        'AUTH_FAILED',
        `${JSON.stringify(name.slice(0, 80))} is no user of this cluster: an operator adds one with "mesozoo user add"`,
      );
    return this.inNameOf(name, from);
  }

  /** For what acts for an owner long after he has asked: a schedule, a framework. Once he is removed it may nothing. */
  inNameOf(name: string, from = 'the cluster'): Caller {
    return { name, from, may: (right, role) => this.may(name, right, role) };
  }

  /** Whether there never was a user. */
  get isEmpty(): boolean {
    return this.users.size === 0;
  }

  maySubmitSomewhere(name: string): boolean {
    return name === LOCAL_USER || this.grantsOf(name).some(({ right }) => right !== 'manage');
  }

  /** Who has shown this at an agent's port; see `agentLoginRequest`. */
  loginOf({ name, passwordSha256: proof }: z.output<typeof agentLoginRequest>): AgentLoginReply {
    const record = this.users.get(name);
    if (record === undefined) {
      const ofLocal = passwordSha256(passwordOf(this.deps.digest, LOCAL_USER, ''));
      const isLocal = proof === undefined || (name === LOCAL_USER && proof === ofLocal);
      return isLocal ? { owner: LOCAL_USER } : {};
    }
    if (record.isRemoved || (proof ?? record.passwordSha256) !== record.passwordSha256) return {};
    return { owner: name, grants: this.grantsOf(name), passwordMark: this.passwordMarkOf(name) };
  }

  /** See `AgentLoginReply`. Undefined for who is no user. */
  passwordMarkOf(name: string): string | undefined {
    const record = this.find(name);
    return record && passwordSha256(`mark ${record.passwordSha256}`).slice(0, 16);
  }

  has(name: string): boolean {
    return name === LOCAL_USER || this.find(name) !== undefined;
  }

  may(name: string, right: Right, role?: string): boolean {
    return name === LOCAL_USER || allows(this.grantsOf(name), right, role);
  }

  /** That an owner's tasks run as, also after he was removed. Undefined only for `local`, where that is root. */
  accountOf(owner: string): string | undefined {
    if (owner === LOCAL_USER) return this.deps.localAccount;
    return this.users.get(owner)?.account ?? owner;
  }

  /** Throws BAD_REQUEST when there are too many. */
  add({ name, account, groups }: Request<'add'>): UserReplies['add'] {
    if (!this.users.has(name) && this.users.size >= limits.users)
      throw new MesozooError(
        'BAD_REQUEST',
        `${limits.users} users have been added, and there can be no more`,
      );
    const former = this.find(name);
    this.save(name, {
      ...(former ?? { ...this.newPassword(name), addedAtMs: this.deps.clock.wallMs() }),
      account: account ?? former?.account ?? name,
      groups: [...new Set(groups ?? former?.groups)],
      isOperator: false,
    });
    if (former !== undefined) return this.view(name);
    return { ...this.view(name), password: this.password(name, false).password };
  }

  /** What was granted to him goes with him; his tasks go on. Throws NO_USER. */
  remove(name: string): UserReplies['remove'] {
    const record = this.user(name);
    this.grants.removeAllTo(name);
    this.save(name, { ...record, groups: [], nonce: '', passwordSha256: '', isRemoved: true });
    return { name };
  }

  /** Throws NO_USER. */
  password(name: string, renew: boolean): UserReplies['password'] {
    if (renew) this.save(name, { ...this.user(name), ...this.newPassword(name) });
    return { name, password: passwordOf(this.deps.digest, name, this.user(name).nonce) };
  }

  /** Throws NO_USER. */
  view(name: string): UserView {
    const { groups } = name === LOCAL_USER ? { groups: [] } : this.user(name);
    const account = this.accountOf(name);
    return {
      name,
      ...(account !== undefined && { account }),
      groups,
      isOperator: this.may(name, 'operate'),
      grants: name === LOCAL_USER ? [{ to: name, right: 'operate' }] : this.grantsOf(name),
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

  /** Throws NO_USER, or BAD_REQUEST when there are too many. */
  grant(grant: Grant): UserReplies['grant'] {
    const { to } = grant;
    const group = to.startsWith('@') ? to.slice(1) : undefined;
    if (group === undefined) this.user(to);
    this.grants.add(grant);
    this.followGrants();
    const isEmpty =
      group !== undefined &&
      group !== EVERYBODY &&
      ![...this.users.values()].some(({ groups }) => groups.includes(group));
    const note = `nobody is in this group yet: mesozoo user add NAME --group ${group}`;
    return { ...grant, notes: isEmpty ? [note] : [] };
  }

  /** Throws NO_GRANT. */
  revoke(grant: Grant): UserReplies['revoke'] {
    const { to, right, role } = grant;
    if (!this.grants.has(grant))
      throw new MesozooError(
        'NO_GRANT',
        `"${right}" was not granted to ${to} ${role === undefined ? 'for all roles' : `in "${role}"`}: "mesozoo grant" lists what was`,
      );
    this.grants.remove(grant);
    this.followGrants();
    const holding = to.startsWith('@') ? this.grants.of(to, []) : this.grantsOf(to);
    const notes = holding
      .filter((other) => allows([other], right, role))
      .map((other) => `${to} may still ${right}: "${other.right}" is granted to ${other.to}`);
    return { ...grant, notes };
  }

  /** Asks for what a former leader has left. */
  recover(reader: Pick<TreeReader, 'get' | 'children'>): void {
    const { log } = this.deps;
    this.grants.recover(reader, log);
    this.kept.recover(
      reader,
      (name, data) => this.users.set(name, userRecord.parse(data)),
      (name, error) => log.error('a user is not readable', { name, error: String(error) }),
    );
  }

  /** The grants first: after a failover in between, the next change puts `isOperator` right. */
  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    const grants = this.grants.takeChanges(acl);
    return [...(grants.length > 0 ? [grants] : []), ...this.kept.takeChanges(acl)];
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
        : `there is no user "${name}": "mesozoo user ls" lists them`,
    );
  }

  private grantsOf(name: string): readonly Grant[] {
    const record = this.find(name);
    if (record === undefined) return [];
    const grants = this.granted.get(name) ?? this.grants.of(name, record.groups);
    this.granted.set(name, grants);
    return grants;
  }

  private newPassword(name: string): Pick<UserRecord, 'nonce' | 'passwordSha256'> {
    const { random, digest } = this.deps;
    const nonce = Buffer.from(random.bytes(12)).toString('hex');
    return { nonce, passwordSha256: passwordSha256(passwordOf(digest, name, nonce)) };
  }

  private save(name: string, record: UserRecord): void {
    this.users.set(name, record);
    this.granted.delete(name);
    const saved = { ...record, isOperator: this.may(name, 'operate') };
    this.users.set(name, saved);
    this.kept.set(name, saved);
    this.deps.changed();
  }

  private followGrants(): void {
    this.granted.clear();
    for (const [name, record] of this.users)
      if (record.isOperator !== this.may(name, 'operate')) this.save(name, record);
    this.deps.changed();
  }
}
