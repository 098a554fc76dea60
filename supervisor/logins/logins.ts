/**
 * Who gets in at a supervisor's own nats-server: the users of the tree, the accounts of this machine by the door, and
 * whoever has no credentials while the machine is one person's.
 */
import { EventEmitter, once } from 'node:events';
import { type FSWatcher, watch } from 'node:fs';
import { followUsers, type Users } from '../../actors/client/watches/known-users.ts';
import { loginOf, userLogins } from '../../actors/shared/auth/user-logins.ts';
import type { Terminal } from '../../cli/up/terminal.ts';
import type { Login } from '../../protocol/auth/logins.ts';
import { LOCAL_USER } from '../../protocol/auth/owners.ts';
import type { UserRecord } from '../../protocol/auth/user-api.ts';
import { MesozooError } from '../../protocol/core/errors.ts';
import type { NatsLogin } from '../../protocol/nats/nats-config.ts';
import { connectionOver } from '../../runtime/nats/client-connection.ts';
import { DEFAULT_CLUSTER } from '../../runtime/nats/cluster-name.ts';
import type { Cluster } from '../cluster.ts';
import type { DataDirectory, Secrets } from '../config/data-directory.ts';
import type { TreeSession } from '../nats/tree-session.ts';
import { Accounts } from './accounts.ts';
import { openDoor } from './door.ts';
import { ownerOfAccount, whoElseRunsTasks } from './rules.ts';

export interface LoginsDeps {
  readonly data: DataDirectory;
  /** With a server of its own. */
  readonly cluster: Pick<Cluster, 'natsPort' | 'natsConfiguration' | 'configureNats'>;
  readonly secrets: Secrets;
  /** `on` overrules what the accounts say, not that another machine has joined. */
  readonly anonymous: 'auto' | 'on' | 'off';
  /** Instead of this machine's. */
  readonly accounts?: Accounts;
  readonly terminal: Pick<Terminal, 'problem' | 'done'>;
}

/** The users as they were last seen: they log in while the quorum is not there yet, to ask why. */
const KEPT = 'nats/users.json';
const REWRITE_MS = 1_000;
const TREE_PATIENCE_MS = 6_000;
const ACCOUNT_FILES = /^(passwd|shadow|nsswitch\.conf|login\.defs)$/;

export class Logins {
  private readonly deps: LoginsDeps;
  private readonly digest: string;
  private readonly accounts: Accounts;
  private readonly ownUid = process.getuid?.() ?? -1;
  private readonly events = new EventEmitter<{ changed: [] }>().setMaxListeners(0);
  private users: Users;
  private tree: TreeSession | undefined;
  private hasReadTree = false;
  private following: { stop(): void } | undefined;
  private door: { close(): void } | undefined;
  private watcher: FSWatcher | undefined;
  private writing: NodeJS.Timeout | undefined;
  private toldUnwritten = false;

  /** Throws WRONG_DATA_DIRECTORY. */
  constructor(deps: LoginsDeps) {
    this.deps = deps;
    this.accounts = deps.accounts ?? new Accounts();
    this.digest = `system:${deps.secrets.system}`;
    this.users = new Map(deps.data.read(KEPT) as [string, UserRecord][] | undefined);
  }

  /** Before the server starts. Rejects with PORT_TAKEN. */
  async open(): Promise<void> {
    await this.write();
    if (process.platform !== 'linux') return;
    this.door = await openDoor(this.deps.cluster.natsPort, (uid, owner) =>
      this.loginOfAccount(uid, owner),
    );
  }

  /** Once the server accepts connections, and again with each new connection to it. */
  follow(tree: TreeSession): void {
    this.following?.stop();
    this.tree = tree;
    this.following = followUsers(tree.client, (users) => {
      this.users = users;
      this.hasReadTree = true;
      this.writeAfter(0);
    });
    if (this.deps.anonymous === 'auto') this.watcher ??= this.watchAccounts();
  }

  /** Of `local` and all users, for a further server. */
  get natsLogins(): readonly NatsLogin[] {
    return userLogins(DEFAULT_CLUSTER, this.digest, this.users);
  }

  get local(): Login {
    return loginOf(this.digest, this.users, LOCAL_USER)!;
  }

  /** Undefined while a connection without credentials is let in. */
  get whyNotAnonymous(): string | undefined {
    return this.deps.cluster.natsConfiguration?.whyNotAnonymous;
  }

  /** Who gets in without credentials, and why, for people. */
  get inWords(): string {
    const why = this.whyNotAnonymous;
    if (why !== undefined)
      return `nobody gets in without credentials, since ${why}; commands log in by their account`;
    const reason =
      this.deps.anonymous === 'on' ? 'by --anonymous on' : 'while nobody else can log in here';
    return `without credentials a client is "${LOCAL_USER}" and may do everything, ${reason}`;
  }

  /** After users or accounts have changed, and the server was told. */
  onChange(handler: () => void): void {
    this.events.on('changed', handler);
  }

  close(): void {
    clearTimeout(this.writing);
    this.following?.stop();
    this.watcher?.close();
    this.door?.close();
  }

  private watchAccounts(): FSWatcher | undefined {
    const unwatched = (error: unknown) =>
      this.deps.terminal.problem(
        `new accounts are noticed only at the next start: ${String(error)}`,
      );
    try {
      const changed = (_: string, file: string | null) =>
        ACCOUNT_FILES.test(file ?? '') && this.writeAfter(0);
      return watch(this.accounts.directory, changed).on('error', unwatched);
    } catch (error) {
      return void unwatched(error);
    }
  }

  /** Changes that come together are written once. A full disk is told, and tried again until there is room. */
  private writeAfter(delayMs: number): void {
    this.writing ??= setTimeout(async () => {
      this.writing = undefined;
      try {
        await this.write();
        this.toldUnwritten = false;
      } catch (error) {
        if (!this.toldUnwritten)
          this.deps.terminal.problem(
            `NATS cannot be told who may log in, for now: ${String(error)}`,
          );
        this.toldUnwritten = true;
        return this.writeAfter(REWRITE_MS);
      }
      this.events.emit('changed');
    }, delayMs);
  }

  private async write(): Promise<void> {
    const why = this.whoElseIsHere();
    const wasOn = this.whyNotAnonymous === undefined;
    await this.deps.cluster.configureNats('people', {
      logins: this.natsLogins,
      ...(why !== undefined && { refusesAnonymous: why }),
    });
    if (this.tree !== undefined && wasOn !== (this.whyNotAnonymous === undefined))
      this.deps.terminal.done('logins', this.inWords);
    this.deps.data.write(KEPT, [...this.users]);
  }

  private whoElseIsHere(): string | undefined {
    const { accounts, ownUid } = this;
    if (this.deps.anonymous === 'on') return undefined;
    if (this.deps.anonymous === 'off') return 'it was started with --anonymous off';
    return accounts.whoElseLogsIn(ownUid) ?? whoElseRunsTasks(this.users, accounts.all(), ownUid);
  }

  private async loginOfAccount(uid: number, wanted?: string): Promise<Login | undefined> {
    const isStarter = uid === this.ownUid;
    if (isStarter && (wanted ?? LOCAL_USER) === LOCAL_USER) return this.local;
    const isAnonymousOn = this.whyNotAnonymous === undefined;
    const account = await this.accounts.withUid(uid);
    if (account === undefined) {
      if (isAnonymousOn) return undefined;
      throw new MesozooError('AUTH_FAILED', `the account ${uid} has no name, so it is no user`);
    }
    const ownerNow = () =>
      ownerOfAccount({ account, isStarter, wanted }, this.users, isAnonymousOn);
    const owner = ownerNow();
    if (owner === undefined) return undefined;
    if (!this.users.has(owner)) {
      // What was kept may not know that he was removed, and adding him would undo that.
      await this.until(() => this.hasReadTree);
      if (!this.users.has(owner)) await this.add(owner);
      ownerNow();
    }
    return loginOf(this.digest, this.users, owner);
  }

  private async add(name: string): Promise<void> {
    const connection = connectionOver(this.tree!.ports, DEFAULT_CLUSTER, async () => undefined);
    try {
      await connection.ask(connection.subjects.user('add'), { name }, { repeatable: true });
    } finally {
      await connection.close();
    }
    await this.until(() => this.users.has(name));
  }

  private async until(holds: () => boolean): Promise<void> {
    const signal = AbortSignal.timeout(TREE_PATIENCE_MS);
    while (!holds())
      await once(this.events, 'changed', { signal }).catch((cause: unknown) => {
        throw new MesozooError('UNAVAILABLE', 'no user can be made while no coord answers', {
          cause,
        });
      });
  }
}
