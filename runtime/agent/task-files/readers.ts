/**
 * One process for each account whose files are being read. So the kernel judges each access as it would for the task, and a
 * file system that hangs takes none of the threads that write the agent's journal.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { type ErrorBody, MesozooError } from '../../../protocol/core/errors.ts';
import { ownAccount } from '../../auth/own-account.ts';
import { programStart } from '../../process/programs.ts';
import { type User, Users } from '../processes/linux/users.ts';
import type { reading } from './reading.ts';

type Reading = typeof reading;
export interface ReaderCall {
  readonly id: number;
  readonly name: keyof Reading;
  readonly given: readonly unknown[];
}
export interface ReaderAnswer {
  readonly id: number;
  readonly value?: unknown;
  readonly error?: ErrorBody;
}

/** Rejects with NO_FILE or DISK_FULL; with UNAVAILABLE where the file system does not answer. */
export type Read = <Name extends keyof Reading>(
  name: Name,
  ...given: Parameters<Reading[Name]>
) => Promise<Awaited<ReturnType<Reading[Name]>>>;

const IDLE_MS = 30_000;
const HANGS_MS = 60_000;

export class Readers {
  private readonly users = new Users();
  private readonly byUid = new Map<number | undefined, Reader>();
  private readonly own = ownAccount();
  private isClosed = false;

  /** Without an account: as the agent's own. */
  as(account: string | undefined): Read {
    const call = async (name: keyof Reading, given: readonly unknown[]) => {
      const user = await this.otherUser(account);
      // Its account may kill it, and it may have hung on somebody else's file.
      const answer =
        (await this.of(user)?.call(name, given)) ?? (await this.of(user)?.call(name, given));
      if (answer === undefined)
        throw new MesozooError('UNAVAILABLE', 'its file system does not answer');
      if (answer.error !== undefined) throw MesozooError.fromBody(answer.error);
      return answer.value as never;
    };
    return (name, ...given) => call(name, given);
  }

  /** Undefined for the agent's own. Rejects with NO_FILE for one that it cannot become. */
  async otherUser(account: string | undefined): Promise<User | undefined> {
    // Its own need not be in any list of accounts.
    if (account === undefined || account === this.own) return undefined;
    const user = await new Promise<User | { failure: string }>((done) =>
      this.users.find(account, done),
    );
    if ('failure' in user) throw new MesozooError('NO_FILE', user.failure);
    if (user.uid === process.getuid?.()) return undefined;
    if (process.getuid?.() !== 0)
      throw new MesozooError('NO_FILE', 'only an agent that runs as root can change the user');
    return user;
  }

  close(): void {
    this.isClosed = true;
    for (const reader of this.byUid.values()) reader.end();
  }

  private of(user: User | undefined): Reader | undefined {
    if (this.isClosed) return undefined;
    const reader =
      this.byUid.get(user?.uid) ?? new Reader(user, () => this.byUid.delete(user?.uid));
    this.byUid.set(user?.uid, reader);
    return reader;
  }
}

class Reader {
  private readonly child: ChildProcess;
  private readonly waiting = new Map<number, (answer?: ReaderAnswer) => void>();
  private readonly idle = setInterval(() => this.waiting.size === 0 && this.end(), IDLE_MS).unref();
  private ended: (() => void) | undefined;
  private lastId = 0;

  constructor(user: User | undefined, ended: () => void) {
    const account = user === undefined ? [] : [String(user.uid), String(user.gid)];
    const [file, source] = programStart('file-reader');
    // Nothing of the agent's environment, which has its secrets.
    this.child = fork(file, [source, ...account], {
      cwd: '/',
      env: {},
      execArgv: [],
      serialization: 'advanced',
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    });
    this.ended = ended;
    this.child.on('message', (answer: ReaderAnswer) => this.waiting.get(answer.id)?.(answer));
    this.child.on('error', () => this.end()).on('exit', () => this.end());
  }

  /** Undefined where the process has ended first. */
  call(name: keyof Reading, given: readonly unknown[]): Promise<ReaderAnswer | undefined> {
    const id = ++this.lastId;
    this.idle.refresh();
    return new Promise((resolve) => {
      const hangs = setTimeout(() => this.end(), HANGS_MS);
      this.waiting.set(id, (answer) => {
        clearTimeout(hangs);
        this.waiting.delete(id);
        resolve(answer);
      });
      this.child.send({ id, name, given } satisfies ReaderCall);
    });
  }

  end(): void {
    clearInterval(this.idle);
    if (this.ended === undefined) return;
    this.ended();
    this.ended = undefined;
    this.child.kill('SIGKILL');
    for (const settle of this.waiting.values()) settle();
  }
}
