/**
 * Manages access to the supervisor's own nats-server: logins for the users stored in the znode
 * tree, local authentication for this host's accounts, and anonymous access while only one person
 * can log in to the host.
 */

import { EventEmitter, once } from 'node:events';
import { type FSWatcher, watch } from 'node:fs';
import { z } from 'zod';
import { followUsers, type Users } from '../../actors/client/watches/known-users.ts';
import { deriveLogins, userLogins } from '../../actors/shared/auth/user-logins.ts';
import { toSystemDigest } from '../../protocol/auth/keyring.ts';
import type { Login } from '../../protocol/auth/logins.ts';
import { LOCAL_USER } from '../../protocol/auth/owners.ts';
import { userRecord } from '../../protocol/auth/user-api.ts';
import { MesozooError } from '../../protocol/core/errors.ts';
import type { NatsLogin } from '../../protocol/nats/nats-config.ts';
import { createConnection } from '../../runtime/nats/client-connection.ts';
import { DEFAULT_CLUSTER } from '../../runtime/nats/cluster-name.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { DataDirectory, Secrets } from '../config/data-directory.ts';
import { getKeyring } from '../config/keyring.ts';
import type { Reporter } from '../core/reporter.ts';
import type { TreeSession } from '../nats/tree-session.ts';
import { Accounts } from './accounts.ts';
import { writeLoginFiles } from './login-files.ts';
import { startLoginServer } from './login-server.ts';
import { describeOtherTaskAccounts, resolveOwner } from './rules.ts';

export interface LoginManagerDeps {
  readonly data: DataDirectory;
  /** The cluster must run its own nats-server. */
  readonly cluster: Pick<Cluster, 'natsPort' | 'httpPorts' | 'natsConfiguration' | 'configureNats'>;
  readonly secrets: Secrets;
  /**
   * `on` overrides the check of local accounts, but anonymous access still ends when another host
   * joins.
   */
  readonly anonymous: 'auto' | 'on' | 'off';
  /** Replaces this host's accounts in tests. */
  readonly accounts?: Accounts;
  readonly reporter: Pick<Reporter, 'error' | 'success'>;
}

/** The last known users, so that they can log in and diagnose a cluster that has no quorum. */
const USERS_CACHE_FILE = 'nats/users.json';
const RETRY_DELAY_MS = 1_000;
const TREE_TIMEOUT_MS = 6_000;
const ACCOUNT_FILES = /^(passwd|nsswitch\.conf|login\.defs)$/;
/** Finds accounts that change no watched file, such as those of systemd-homed. */
const ACCOUNTS_POLL_MS = 5_000;

export class LoginManager {
  private readonly deps: LoginManagerDeps;
  private secrets: Secrets;
  private readonly digest = toSystemDigest(() => getKeyring(this.secrets));
  private readonly accounts: Accounts;
  private readonly ownUid = process.getuid?.() ?? -1;
  private readonly events = new EventEmitter<{ changed: [] }>().setMaxListeners(0);
  private users: Users;
  private tree: TreeSession | undefined;
  private hasReadTree = false;
  private usersWatch: { stop(): void } | undefined;
  private loginServer: { close(): void } | undefined;
  private watcher: FSWatcher | undefined;
  private pollTimer: NodeJS.Timeout | undefined;
  /** The result of the last check of this host's accounts. */
  private otherPeople: string | undefined;
  private lastCheck = Promise.resolve();
  private isClosed = false;
  private writeTimer: NodeJS.Timeout | undefined;
  private hasReportedFailure = false;

  /** Throws WRONG_DATA_DIRECTORY. */
  constructor(deps: LoginManagerDeps) {
    this.deps = deps;
    this.accounts = deps.accounts ?? new Accounts();
    this.users = readCachedUsers(deps.data);
    this.secrets = deps.secrets;
  }

  /** Call this before nats-server starts. Rejects with PORT_TAKEN. */
  async open(): Promise<void> {
    if (this.deps.anonymous === 'auto') {
      this.watchAccounts();
      await this.checkAccounts();
    }
    await this.write();
    if (process.platform !== 'linux') return;
    this.loginServer = await startLoginServer(this.deps.cluster.natsPort, (uid, owner) =>
      this.resolveLogin(uid, owner),
    );
  }

  /** Watches the users. Called for each new NATS connection. */
  follow(tree: TreeSession): void {
    this.usersWatch?.stop();
    this.tree = tree;
    this.usersWatch = followUsers(tree.client, (users) => {
      this.users = users;
      this.hasReadTree = true;
      this.scheduleWrite(0);
    });
  }

  /** Changes the passwords of roles and users in one reload. Rejects on a disk error. */
  setSecrets(secrets: Secrets): Promise<void> {
    this.secrets = secrets;
    this.deps.cluster.natsConfiguration!.secrets = secrets;
    return this.write();
  }

  /** The NATS logins of `local` and all users. */
  get natsLogins(): readonly NatsLogin[] {
    return userLogins(DEFAULT_CLUSTER, this.digest, this.users);
  }

  /** Undefined while anonymous connections are accepted. */
  get anonymousDisabledReason(): string | undefined {
    return this.deps.cluster.natsConfiguration?.anonymousDisabledReason;
  }

  /** Describes for the user whether anonymous access is enabled, and why. */
  get summary(): string {
    const disabledReason = this.anonymousDisabledReason;
    if (disabledReason !== undefined)
      return `credentials are required, because ${disabledReason}; commands log in with their Unix account`;
    const reason =
      this.deps.anonymous === 'on'
        ? 'because of --anonymous on'
        : 'as long as this host has no other ordinary account with a shell';
    return `clients without credentials act as "${LOCAL_USER}" with full access, ${reason}`;
  }

  /** Calls `handler` after a change of users or accounts has been applied to the server. */
  onChange(handler: () => void): void {
    this.events.on('changed', handler);
  }

  close(): void {
    this.isClosed = true;
    clearTimeout(this.writeTimer);
    clearInterval(this.pollTimer);
    this.usersWatch?.stop();
    this.watcher?.close();
    this.loginServer?.close();
  }

  private watchAccounts(): void {
    const recheck = async (isFileChanged: boolean) => {
      await this.checkAccounts();
      if (!this.isClosed && (isFileChanged || this.otherPeople !== undefined))
        this.scheduleWrite(0);
    };
    const poll = () => this.anonymousDisabledReason === undefined && void recheck(false);
    this.pollTimer = setInterval(poll, ACCOUNTS_POLL_MS);
    try {
      const changed = (_: string, file: string | null) =>
        ACCOUNT_FILES.test(file ?? '') && void recheck(true);
      this.watcher = watch(this.accounts.directory, changed).on('error', () => undefined);
    } catch {
      // The account has exhausted its inotify watches. The poll finds a new account too.
    }
  }

  /** Checks run in order, so that an older result never replaces a newer one. */
  private checkAccounts(): Promise<void> {
    this.lastCheck = this.lastCheck.then(async () => {
      this.otherPeople = await this.accounts.describeOtherPeople(this.ownUid);
    });
    return this.lastCheck;
  }

  /**
   * Coalesces changes into one write. A failure, such as a full disk, is reported once and retried
   * until it succeeds.
   */
  private scheduleWrite(delayMs: number): void {
    this.writeTimer ??= setTimeout(async () => {
      this.writeTimer = undefined;
      try {
        await this.write();
        this.hasReportedFailure = false;
      } catch (error) {
        if (!this.hasReportedFailure)
          this.deps.reporter.error(`cannot update the NATS logins, retrying: ${String(error)}`);
        this.hasReportedFailure = true;
        return this.scheduleWrite(RETRY_DELAY_MS);
      }
      this.events.emit('changed');
    }, delayMs);
  }

  private async write(): Promise<void> {
    const reason = this.findReasonToDisableAnonymous();
    const wasOn = this.anonymousDisabledReason === undefined;
    await this.deps.cluster.configureNats('users', {
      logins: this.natsLogins,
      ...(reason !== undefined && { disablesAnonymous: reason }),
    });
    if (this.tree !== undefined && wasOn !== (this.anonymousDisabledReason === undefined))
      this.deps.reporter.success('logins', this.summary);
    const { data, cluster } = this.deps;
    data.write(USERS_CACHE_FILE, [...this.users]);
    // Not the newest login, whose name has a prefix while a rotation is prepared.
    const logins = deriveLogins(this.digest, this.users, LOCAL_USER);
    const login = logins.find(({ user }) => user === LOCAL_USER)!;
    writeLoginFiles(data, login, cluster.httpPorts.masters[0]);
  }

  private findReasonToDisableAnonymous(): string | undefined {
    const { accounts, ownUid } = this;
    if (this.deps.anonymous === 'on') return undefined;
    if (this.deps.anonymous === 'off') return 'the cluster was started with --anonymous off';
    return this.otherPeople ?? describeOtherTaskAccounts(this.users, accounts.list(), ownUid);
  }

  private async resolveLogin(uid: number, requestedOwner?: string): Promise<Login | undefined> {
    const isStarter = uid === this.ownUid;
    if (isStarter && (requestedOwner ?? LOCAL_USER) === LOCAL_USER)
      return this.getNewestLogin(LOCAL_USER);
    const isAnonymousOn = this.anonymousDisabledReason === undefined;
    const account = await this.accounts.findByUid(uid);
    if (account === undefined) {
      if (isAnonymousOn) return undefined;
      throw new MesozooError(
        'AUTH_FAILED',
        `uid ${uid} has no account name, so it cannot be mapped to a user`,
      );
    }
    const resolveCurrentOwner = () =>
      resolveOwner({ account, isStarter, requestedOwner }, this.users, isAnonymousOn);
    const owner = resolveCurrentOwner();
    if (owner === undefined) return undefined;
    if (!this.users.has(owner)) {
      // The cache may not know that the user was removed, and adding the user would undo that.
      await this.waitUntil(() => this.hasReadTree);
      if (!this.users.has(owner)) await this.addUser(owner);
      resolveCurrentOwner();
    }
    return this.getNewestLogin(owner);
  }

  private getNewestLogin(owner: string): Login | undefined {
    return deriveLogins(this.digest, this.users, owner).at(-1);
  }

  private async addUser(name: string): Promise<void> {
    const connection = createConnection(this.tree!.ports, DEFAULT_CLUSTER, async () => undefined);
    try {
      await connection.request(connection.subjects.user('add'), { name }, { idempotent: true });
    } finally {
      await connection.close();
    }
    await this.waitUntil(() => this.users.has(name));
  }

  private async waitUntil(condition: () => boolean): Promise<void> {
    const signal = AbortSignal.timeout(TREE_TIMEOUT_MS);
    while (!condition())
      await once(this.events, 'changed', { signal }).catch((cause: unknown) => {
        throw new MesozooError('UNAVAILABLE', 'cannot create the user: no coord is responding', {
          cause,
        });
      });
  }
}

/** Throws WRONG_DATA_DIRECTORY. */
export function readCachedUsers(data: DataDirectory): Users {
  const schema = z.array(z.tuple([z.string(), userRecord]));
  return new Map(data.readValid(USERS_CACHE_FILE, schema, 'delete it, since it is only a cache'));
}
