/**
 * Reads task files through one process per account. The kernel thus checks each access with the
 * task's permissions, and a hung file system blocks none of the threads that write the agent's
 * journal.
 */

import { type ChildProcess, fork } from 'node:child_process';
import type { AccountId } from '#protocol/auth/accounts.ts';
import { type ErrorBody, type ErrorCode, MesozooError } from '#protocol/core/errors.ts';
import { getCurrentAccount } from '../../auth/current-account.ts';
import { lowerPriority } from '../../basics/cpu-priority.ts';
import { getProgramArgs } from '../../process/programs.ts';
import { buildForkOptions } from '../host/user-processes.ts';
import { type User, UserResolver } from '../host/users.ts';
import type { operations } from './operations.ts';

type Operations = typeof operations;
export interface ReaderCall {
  readonly id: number;
  readonly name: keyof Operations;
  readonly args: readonly unknown[];
}
export interface ReaderReply {
  readonly id: number;
  readonly value?: unknown;
  readonly error?: ErrorBody;
}

/** Rejects with NO_FILE or DISK_FULL, or with UNAVAILABLE if the file system hangs. */
export type Read = <Name extends keyof Operations>(
  name: Name,
  ...args: Parameters<Operations[Name]>
) => Promise<Awaited<ReturnType<Operations[Name]>>>;

const IDLE_MS = 30_000;
const CALL_TIMEOUT_MS = 60_000;

export class ReaderPool {
  private readonly users = new UserResolver();
  private readonly byUid = new Map<number | undefined, Reader>();
  private readonly currentAccount = getCurrentAccount();
  private isClosed = false;

  /** Without an account, reads as the agent's own. `lookupCode` is that of a failed lookup. */
  forAccount(account: AccountId | undefined, lookupCode?: ErrorCode): Read {
    const call = async (name: keyof Operations, args: readonly unknown[]) => {
      const user = await this.resolveOtherUser(account, lookupCode);
      // Retry once: the account can kill the reader, or it may have hung on another request.
      const reply =
        (await this.getReader(user)?.call(name, args)) ??
        (await this.getReader(user)?.call(name, args));
      if (reply === undefined)
        throw new MesozooError('UNAVAILABLE', 'the file system is not responding');
      if (reply.error !== undefined) throw MesozooError.fromBody(reply.error);
      return reply.value as never;
    };
    return (name, ...args) => call(name, args);
  }

  /**
   * Resolves with undefined for the agent's own account. Rejects with NO_FILE if the agent cannot
   * switch to the account.
   */
  async resolveOtherUser(
    account: AccountId | undefined,
    lookupCode: ErrorCode = 'NO_FILE',
  ): Promise<User | undefined> {
    // The agent's own account may be missing from the user database.
    if (account === undefined || account === this.currentAccount) return undefined;
    const user = await new Promise<User | { failure: string }>((done) =>
      this.users.find(account, done),
    );
    if ('failure' in user) throw new MesozooError(lookupCode, user.failure);
    if (user.uid === process.getuid?.()) return undefined;
    if (process.getuid?.() !== 0)
      throw new MesozooError('NO_FILE', 'only an agent that runs as root can change the user');
    return user;
  }

  close(): void {
    this.isClosed = true;
    for (const reader of this.byUid.values()) reader.end();
  }

  /** Returns undefined after `close`, so that a retry starts no process while the agent stops. */
  private getReader(user: User | undefined): Reader | undefined {
    if (this.isClosed) return undefined;
    return this.byUid.getOrInsertComputed(
      user?.uid,
      () => new Reader(user, () => this.byUid.delete(user?.uid)),
    );
  }
}

class Reader {
  private readonly child: ChildProcess;
  private readonly waiting = new Map<number, (reply?: ReaderReply) => void>();
  private readonly idle = setInterval(() => this.waiting.size === 0 && this.end(), IDLE_MS).unref();
  private ended: (() => void) | undefined;
  private lastId = 0;

  constructor(user: User | undefined, ended: () => void) {
    const account = user === undefined ? [] : [String(user.uid)];
    const [file, source] = getProgramArgs('file-reader');
    // The reader inherits no variables; the agent's environment may hold secrets.
    this.child = fork(file, [source, ...account], {
      ...buildForkOptions(user, 3),
      // Each call that hangs occupies a thread, and must not delay the account's other directories.
      env: { UV_THREADPOOL_SIZE: '64' },
      serialization: 'advanced',
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    });
    lowerPriority(this.child);
    this.ended = ended;
    this.child.on('message', (reply: ReaderReply) => this.waiting.get(reply.id)?.(reply));
    this.child.on('error', () => this.end()).on('exit', () => this.end());
  }

  /** Resolves with undefined if the process exits first. */
  call(name: keyof Operations, args: readonly unknown[]): Promise<ReaderReply | undefined> {
    const id = ++this.lastId;
    this.idle.refresh();
    return new Promise((resolve) => {
      const timeout = setTimeout(() => this.end(), CALL_TIMEOUT_MS);
      this.waiting.set(id, (reply) => {
        clearTimeout(timeout);
        this.waiting.delete(id);
        resolve(reply);
      });
      this.child.send({ id, name, args } satisfies ReaderCall);
    });
  }

  end(): void {
    clearInterval(this.idle);
    // We get here a second time when the process that we have killed exits.
    if (this.ended === undefined) return;
    this.ended();
    this.ended = undefined;
    this.child.kill('SIGKILL');
    for (const settle of this.waiting.values()) settle();
  }
}
