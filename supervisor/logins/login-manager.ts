/**
 * Manages access to the supervisor's own nats-server: logins for the users stored in the znode
 * tree, local authentication for this host's accounts and those of the hosts that are trusted
 * with theirs, and anonymous access if it was asked for.
 *
 * A host that is trusted with its accounts "vouches" for one of them: it tells us the account, and
 * gets a login that lasts only as long as that trust.
 */

import { EventEmitter, once } from 'node:events';
import { z } from 'zod';
import { followUsers, type Users } from '#actors/client/watches/known-users.ts';
import { parseGrants } from '#actors/shared/auth/grants.ts';
import type { RemovedNames } from '#actors/shared/auth/removed-names.ts';
import { deriveLogins, userLogins } from '#actors/shared/auth/user-logins.ts';
import { toSystemDigest } from '#protocol/auth/keyring.ts';
import { type Login, toAccountLoginName } from '#protocol/auth/logins.ts';
import { LOCAL_USER, USER_NAME } from '#protocol/auth/owners.ts';
import { EVERYBODY, type Grant, userRecord } from '#protocol/auth/user-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { NatsLogin } from '#protocol/nats/nats-config.ts';
import { userPermissions } from '#protocol/nats/permissions.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { acceptsConnections } from '#runtime/basics/accepts-connections.ts';
import { createConnection } from '#runtime/nats/client-connection.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';
import { findOrphans } from '../children/orphans.ts';
import { type Cluster, ports } from '../cluster/cluster.ts';
import type { DataDirectory, Secrets } from '../config/data-directory.ts';
import { getKeyring } from '../config/keyring.ts';
import { readReplyPrefixes } from '../config/options.ts';
import type { Reporter } from '../core/reporter.ts';
import type { TreeSession } from '../nats/tree-session.ts';
import {
  createUnknownUidError,
  findAccount,
  type HostAccount,
  listAccounts,
  lookUpAccount,
} from './accounts.ts';
import { writeLoginFiles } from './login-files.ts';
import { type LoginSocket, openLoginSocket } from './login-server.ts';
import { refuse, refuseRemoved, resolveOwner } from './rules.ts';
import {
  type AccountTrust,
  createVouchingRule,
  deriveVouchedLogin,
  listVouchedLogins,
  type VouchingFacts,
} from './vouching.ts';

export interface LoginManagerDeps {
  readonly data: DataDirectory;
  /** The cluster must run its own nats-server. */
  readonly cluster: Pick<Cluster, 'natsPort' | 'httpPorts' | 'natsConfiguration' | 'configureNats'>;
  readonly secrets: Secrets;
  /** With `on`, anonymous access still ends when another host joins. */
  readonly anonymous: 'on' | 'off';
  readonly reporter: Pick<Reporter, 'warn'>;
}

/** The last known users, so that they can log in and diagnose a cluster that has no quorum. */
const USERS_CACHE_FILE = 'nats/users.json';
const RETRY_DELAY_MS = 1_000;
const TREE_TIMEOUT_MS = 6_000;

export class LoginManager {
  private readonly deps: LoginManagerDeps;
  private secrets: Secrets;
  private readonly digest = toSystemDigest(() => getKeyring(this.secrets));
  private readonly ownUid = process.getuid?.() ?? -1;
  private readonly events = new EventEmitter<{ changed: [] }>().setMaxListeners(0);
  private readonly connected = Promise.withResolvers<void>();
  private users: Users;
  private expired: RemovedNames | undefined;
  private tree: TreeSession | undefined;
  private hasReadTree = false;
  /**
   * These two are undefined until they have been read. `trust` is set only once a second host has
   * joined, so a standalone host never has it.
   */
  private grants: readonly Grant[] | undefined;
  private trust: AccountTrust | undefined;
  private watches: { stop(): void }[] = [];
  private socket: LoginSocket | undefined;
  private writeTimer: NodeJS.Timeout | undefined;
  private hasReportedFailure = false;

  /** Throws WRONG_DATA_DIRECTORY. */
  constructor(deps: LoginManagerDeps) {
    this.deps = deps;
    this.users = readCachedUsers(deps.data);
    this.secrets = deps.secrets;
  }

  /** Call this before nats-server starts. Rejects with PORT_TAKEN. */
  async open(earlySocket?: LoginSocket): Promise<void> {
    // Without an early socket, nats-server is about to start from the cached configuration. That
    // has the logins of hosts that vouch for their accounts, and one may have lost its trust while
    // we were down. So we drop them all until we have read the tree.
    if (earlySocket === undefined) await this.deps.cluster.configureNats('vouched', {});
    await this.write();
    if (process.platform !== 'linux') return;
    this.socket = earlySocket ?? (await openLoginSocket(this.deps.cluster.natsPort));
    this.socket.serve((uid, owner) => this.resolveLogin(uid, owner));
  }

  /** Watches the users and grants. Called for each new NATS connection. */
  follow(tree: TreeSession): void {
    for (const watch of this.watches) watch.stop();
    this.tree = tree;
    this.connected.resolve();
    const usersWatch = followUsers(tree.client, (users, expired) => {
      this.expired = expired;
      this.users = users;
      this.hasReadTree = true;
      this.scheduleWrite(0);
    });
    const grantsWatch = tree.client.follow('get', treePaths.grants, (result) => {
      // After an error such as an expired session, we keep the known grants. The watch goes on.
      if (!result.ok && result.error.code !== 'NO_NODE') return;
      this.grants = result.ok && result.value.kind === 'get' ? decodeGrants(result.value.data) : [];
      this.scheduleWrite(0);
    });
    this.watches = [usersWatch, grantsWatch];
  }

  /** Resolves when NATS has been told to drop the logins of other hosts. Rejects on a disk error. */
  setTrust(trust: AccountTrust): Promise<void> {
    this.trust = trust;
    return this.configureVouchedLogins();
  }

  /** Returns a login for an account of another host. Rejects with AUTH_FAILED or UNAVAILABLE. */
  async vouch(
    host: { readonly id: string; readonly name: string },
    account: HostAccount,
    requestedOwner: string | undefined,
  ): Promise<Login> {
    const facts = this.readVouchingFacts();
    if (facts === undefined) throw new MesozooError('UNAVAILABLE', 'no coord has answered yet');
    const nonce = facts.nonces.get(host.id);
    if (nonce === undefined)
      refuse(
        `it is not trusted with its accounts (an operator can change that with "mesozoo host invite --host ${host.name} --trust-accounts")`,
      );
    if (!account.isHuman) refuse(`it may not vouch for the system account ${account.name}`);
    const owner = resolveOwner({ account, isStarter: false, requestedOwner }, facts.users, false)!;
    const user = facts.users.get(owner);
    const accounts = user ? facts.accounts : [...facts.accounts, await confirmAccount(owner)];
    const findRefusal = createVouchingRule({ ...facts, accounts });
    const refusal = findRefusal(owner, user ?? { account: owner, groups: [] });
    if (refusal !== undefined) refuse(`it may not vouch for ${owner}, who ${refusal}`);
    if (user !== undefined)
      return deriveVouchedLogin(this.digest().current, [host.id, nonce], [owner, user]);
    if (!this.users.has(owner)) await this.addUser(owner);
    // The user exists now. We repeat all checks, because the facts may have changed while we
    // waited.
    return this.vouch(host, account, requestedOwner);
  }

  /** Changes the passwords of roles and users in one reload. Rejects on a disk error. */
  setSecrets(secrets: Secrets): Promise<void> {
    this.secrets = secrets;
    this.deps.cluster.natsConfiguration!.secrets = secrets;
    return this.write();
  }

  /** The NATS logins of `local` and all users. */
  get natsLogins(): readonly NatsLogin[] {
    const byAccount = [...this.users].flatMap(([name, { isOperator }]) => {
      const login = this.getAccountLogin(name);
      return login
        ? { ...login, permissions: userPermissions(DEFAULT_CLUSTER, name, isOperator) }
        : [];
    });
    return [
      ...userLogins(DEFAULT_CLUSTER, this.digest, this.users, readReplyPrefixes()),
      ...byAccount,
    ];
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
    return `clients without credentials act as "${LOCAL_USER}" with full access, because of --anonymous on`;
  }

  close(): void {
    clearTimeout(this.writeTimer);
    for (const watch of this.watches) watch.stop();
    this.socket?.close();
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
          this.deps.reporter.warn(`cannot update the NATS logins, retrying: ${String(error)}`);
        this.hasReportedFailure = true;
        return this.scheduleWrite(RETRY_DELAY_MS);
      }
      this.events.emit('changed');
    }, delayMs);
  }

  private async write(): Promise<void> {
    const configured = this.deps.cluster.configureNats('users', {
      logins: this.natsLogins,
      ...(this.deps.anonymous !== 'on' && {
        disablesAnonymous: 'the cluster was started without --anonymous on',
      }),
    });
    // Both sections go into one reload.
    await Promise.all([configured, this.configureVouchedLogins()]);
    const { data, cluster } = this.deps;
    data.write(USERS_CACHE_FILE, [...this.users]);
    // Not the newest login, whose name has a prefix while a rotation is prepared.
    const logins = deriveLogins(this.digest, this.users, LOCAL_USER);
    const login = logins.find(({ user }) => user === LOCAL_USER)!;
    writeLoginFiles(data, login, cluster.httpPorts.masters[0]);
  }

  private async configureVouchedLogins(): Promise<void> {
    const facts = this.readVouchingFacts();
    if (facts === undefined) return;
    const logins = listVouchedLogins(this.digest().current, facts);
    // An unchanged section causes no reload.
    await this.deps.cluster.configureNats(
      'vouched',
      logins.length > 0 ? { outer: { logins } } : {},
    );
  }

  private readVouchingFacts(): VouchingFacts | undefined {
    const { trust, users, grants } = this;
    if (!this.hasReadTree || trust === undefined || grants === undefined) return undefined;
    return { ...trust, users, grants, accounts: listAccounts() };
  }

  private async resolveLogin(uid: number, requestedOwner?: string): Promise<Login | undefined> {
    // NATS may still be starting. A client waits long for its login, but then only briefly for
    // NATS, so we hold the login back until we have connected ourselves.
    if (this.tree === undefined && !(await acceptsConnections(this.deps.cluster.natsPort)))
      await this.connected.promise;
    const isStarter = uid === this.ownUid;
    if (isStarter && (requestedOwner ?? LOCAL_USER) === LOCAL_USER)
      return this.getNewestLogin(LOCAL_USER);
    const isAnonymousOn = this.anonymousDisabledReason === undefined;
    const account = await findAccount(uid);
    if (account === undefined) {
      if (isAnonymousOn) return undefined;
      throw createUnknownUidError(uid);
    }
    const resolveCurrentOwner = () =>
      resolveOwner({ account, isStarter, requestedOwner }, this.users, isAnonymousOn);
    const owner = resolveCurrentOwner();
    if (owner === undefined) return undefined;
    if (!this.users.has(owner)) {
      await this.connected.promise;
      // The cache may not know that the user was removed, and adding the user would undo that.
      await this.waitUntil(() => this.hasReadTree);
      if (!this.users.has(owner)) await this.addUser(owner);
      // The users may have changed while we waited. This throws if the account is refused now.
      resolveCurrentOwner();
    }
    const byAccount = owner === requestedOwner ? undefined : this.getAccountLogin(owner);
    return byAccount ?? this.getNewestLogin(owner);
  }

  /** Only a user whose account is no valid user name needs a login that states the account. */
  private getAccountLogin(owner: string): Login | undefined {
    const account = this.users.get(owner)?.account ?? owner;
    const [login] = USER_NAME.test(account) ? [] : deriveLogins(this.digest, this.users, owner);
    return login && { ...login, user: toAccountLoginName(owner, account) };
  }

  private getNewestLogin(owner: string): Login | undefined {
    return deriveLogins(this.digest, this.users, owner).at(-1);
  }

  /** Call only once the tree has been read. */
  private async addUser(name: string): Promise<void> {
    if (this.expired!.has(name)) refuseRemoved(name);
    const connection = createConnection(this.tree!.ports, DEFAULT_CLUSTER, async () => undefined);
    try {
      // Only the first reply has the password, which is not needed here.
      await connection.call('user.add', { name }, { idempotent: true });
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

/**
 * Before we create a user on another host's word, we look up the account ourselves. That host could
 * otherwise create a user for another name of root, or for a service on a third host.
 */
async function confirmAccount(name: string): Promise<HostAccount> {
  const account = await lookUpAccount(name);
  if (account?.name === name) return account;
  throw new MesozooError(
    'UNAVAILABLE',
    `its server finds no account ${name}: the name service there is down, or an operator has to run "mesozoo user add ${name}"`,
  );
}

/** With invalid data, anybody may be an operator, so no host gets a login. */
function decodeGrants(data: Uint8Array): Grant[] {
  try {
    return parseGrants(JSON.parse(Buffer.from(data).toString()));
  } catch {
    return [{ to: `@${EVERYBODY}`, right: 'operate' }];
  }
}

/**
 * Opens the login socket if the previous supervisor's nats-server still runs. Call this before
 * anything slow: clients wait at an open socket. Rejects with PORT_TAKEN.
 */
export async function openEarlySocket(
  data: DataDirectory,
  portOffset: number,
): Promise<LoginSocket | undefined> {
  const hasServer = findOrphans(data.readProcesses()).some(({ name }) => name === 'nats');
  return hasServer ? openLoginSocket(ports.nats + portOffset) : undefined;
}

/** Throws WRONG_DATA_DIRECTORY. */
export function readCachedUsers(data: DataDirectory): Users {
  const schema = z.array(z.tuple([z.string(), userRecord]));
  return new Map(data.readValid(USERS_CACHE_FILE, schema, 'delete it, since it is only a cache'));
}

/** An external NATS server does not know the login of `local`, but the web UI accepts it. */
export function writeHttpLoginFiles(
  data: DataDirectory,
  secrets: Secrets,
  httpPort: number | undefined,
): void {
  const logins = deriveLogins(
    toSystemDigest(() => getKeyring(secrets)),
    new Map(),
    LOCAL_USER,
  );
  writeLoginFiles(data, logins.find(({ user }) => user === LOCAL_USER)!, httpPort);
}
