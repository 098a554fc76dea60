/**
 * Manages access to the supervisor's own nats-server: logins for the users stored in the znode
 * tree, local authentication for this host's accounts, and anonymous access if it was asked for.
 */

import { EventEmitter, once } from 'node:events';
import { z } from 'zod';
import { followUsers, type Users } from '#actors/client/watches/known-users.ts';
import { deriveLogins, userLogins } from '#actors/shared/auth/user-logins.ts';
import { toSystemDigest } from '#protocol/auth/keyring.ts';
import type { Login } from '#protocol/auth/logins.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { userRecord } from '#protocol/auth/user-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { NatsLogin } from '#protocol/nats/nats-config.ts';
import { createConnection } from '#runtime/nats/client-connection.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';
import { findOrphans } from '../children/orphans.ts';
import { type Cluster, ports } from '../cluster/cluster.ts';
import type { DataDirectory, Secrets } from '../config/data-directory.ts';
import { getKeyring } from '../config/keyring.ts';
import { readReplyPrefixes, type UpOptions } from '../config/options.ts';
import type { Reporter } from '../core/reporter.ts';
import { acceptsConnections } from '../nats/nats-server.ts';
import type { TreeSession } from '../nats/tree-session.ts';
import { findAccount } from './accounts.ts';
import { writeLoginFiles } from './login-files.ts';
import { type LoginSocket, openLoginSocket } from './login-server.ts';
import { resolveOwner } from './rules.ts';

export interface LoginManagerDeps {
  readonly data: DataDirectory;
  /** The cluster must run its own nats-server. */
  readonly cluster: Pick<Cluster, 'natsPort' | 'httpPorts' | 'natsConfiguration' | 'configureNats'>;
  readonly secrets: Secrets;
  /** `auto` means `off`. With `on`, anonymous access still ends when another host joins. */
  readonly anonymous: 'auto' | 'on' | 'off';
  readonly reporter: Pick<Reporter, 'error'>;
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
  private tree: TreeSession | undefined;
  private hasReadTree = false;
  private usersWatch: { stop(): void } | undefined;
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
    await this.write();
    if (process.platform !== 'linux') return;
    this.socket = earlySocket ?? (await openLoginSocket(this.deps.cluster.natsPort));
    this.socket.serve((uid, owner) => this.resolveLogin(uid, owner));
  }

  /** Watches the users. Called for each new NATS connection. */
  follow(tree: TreeSession): void {
    this.usersWatch?.stop();
    this.tree = tree;
    this.connected.resolve();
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
    return userLogins(DEFAULT_CLUSTER, this.digest, this.users, readReplyPrefixes());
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
    this.usersWatch?.stop();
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
          this.deps.reporter.error(`cannot update the NATS logins, retrying: ${String(error)}`);
        this.hasReportedFailure = true;
        return this.scheduleWrite(RETRY_DELAY_MS);
      }
      this.events.emit('changed');
    }, delayMs);
  }

  private async write(): Promise<void> {
    await this.deps.cluster.configureNats('users', {
      logins: this.natsLogins,
      ...(this.deps.anonymous !== 'on' && {
        disablesAnonymous: 'the cluster was started without --anonymous on',
      }),
    });
    const { data, cluster } = this.deps;
    data.write(USERS_CACHE_FILE, [...this.users]);
    // Not the newest login, whose name has a prefix while a rotation is prepared.
    const logins = deriveLogins(this.digest, this.users, LOCAL_USER);
    const login = logins.find(({ user }) => user === LOCAL_USER)!;
    writeLoginFiles(data, login, cluster.httpPorts.masters[0]);
  }

  private async resolveLogin(uid: number, requestedOwner?: string): Promise<Login | undefined> {
    // A client that has its login waits only briefly for NATS.
    if (this.tree === undefined && !(await acceptsConnections(this.deps.cluster.natsPort)))
      await this.connected.promise;
    const isStarter = uid === this.ownUid;
    if (isStarter && (requestedOwner ?? LOCAL_USER) === LOCAL_USER)
      return this.getNewestLogin(LOCAL_USER);
    const isAnonymousOn = this.anonymousDisabledReason === undefined;
    const account = await findAccount(uid);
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
      await this.connected.promise;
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
 * Opens the login socket if the previous supervisor's nats-server still runs. Call this before
 * anything slow: clients wait at an open socket. Rejects with PORT_TAKEN.
 */
export async function openEarlySocket(
  data: DataDirectory,
  { nats, portOffset }: UpOptions,
): Promise<LoginSocket | undefined> {
  const hasServer = findOrphans(data.readProcesses()).some(({ name }) => name === 'nats');
  return hasServer && nats === undefined ? openLoginSocket(ports.nats + portOffset) : undefined;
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
