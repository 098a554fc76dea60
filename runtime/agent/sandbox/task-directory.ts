/**
 * The only place where the agent itself opens something in the directory of a task that has started
 * (docs/design/agents.md#root-does-nothing-for-a-task). Everything else there is read by the
 * account's own process (../file-readers/).
 *
 * The agent may be root, and the task can put any name there at any moment: a link, a device, or
 * another account's private file that it has moved from a shared directory. So we first get a
 * descriptor that opens nothing, then check that the task's account owns what it refers to, and only
 * then open that very file. The account could do the same to its own files.
 */
import { closeSync, constants, fstatSync, openSync, type Stats } from 'node:fs';

/** Gets a descriptor without opening the file. Node has no constant for it. */
export const O_PATH = 0o10000000;

const KIND_CHECKS = { file: 'isFile', directory: 'isDirectory', socket: 'isSocket' } as const;

/** Holds descriptors until it is disposed of. All methods throw system errors. */
export class TaskDirectory implements Disposable {
  /** The task's account. The task cannot change that, because the parent directory is the agent's. */
  readonly owner: Pick<Stats, 'uid' | 'gid'>;
  private readonly descriptors: number[];
  private current: number;

  /** `work` is the work directory of a sandbox (layout.ts). */
  constructor(work: string) {
    this.current = openSync(work, O_PATH | constants.O_DIRECTORY | constants.O_NOFOLLOW);
    this.descriptors = [this.current];
    this.owner = fstatSync(this.current);
  }

  /** Descends into a directory of the task's account. */
  enter(name: string): void {
    this.current = this.resolveOwn(name, 'directory');
  }

  /** Opens an existing regular file of the task's account, and returns its descriptor. */
  openFile(name: string, flags: number): number {
    // O_NONBLOCK: the owner can take a lease on its file, which would block the agent.
    const descriptor = this.resolveOwn(name, 'file');
    return this.open(`/proc/self/fd/${descriptor}`, flags | constants.O_NONBLOCK);
  }

  /** Creates a file that only the agent can access yet, and returns its descriptor. */
  createFile(name: string): number {
    return this.open(this.locate(name), constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL);
  }

  /** Returns a path for calls that act on the name and follow no link, such as rename(2). */
  locate(name: string): string {
    return `/proc/self/fd/${this.current}/${name}`;
  }

  /** Returns a path of a socket of the task's account, which is short enough for connect(2). */
  locateSocket(name: string): string {
    return `/proc/self/fd/${this.resolveOwn(name, 'socket')}`;
  }

  [Symbol.dispose](): void {
    for (const descriptor of this.descriptors) closeSync(descriptor);
  }

  private resolveOwn(name: string, kind: keyof typeof KIND_CHECKS): number {
    const descriptor = this.open(this.locate(name), O_PATH | constants.O_NOFOLLOW);
    const found = fstatSync(descriptor);
    // A directory of the agent's own account is that of a task with all of the agent's rights, or of
    // an image that runs as a user of its own choice, which needs the permission `docker`.
    const isOwn = found.uid === this.owner.uid || this.owner.uid === process.getuid!();
    if (isOwn && found[KIND_CHECKS[kind]]()) return descriptor;
    throw new Error(`${name} is not a ${kind} of the task's account`);
  }

  private open(path: string, flags: number): number {
    this.descriptors.push(openSync(path, flags, 0o600));
    return this.descriptors.at(-1)!;
  }
}
