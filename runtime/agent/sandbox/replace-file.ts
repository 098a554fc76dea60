/**
 * Replaces a file in the sandbox of a running task. The agent may be root, and the task can change
 * its directories at any moment, so each step uses the descriptor of the previous one and follows
 * no symbolic link.
 */
import { randomUUID } from 'node:crypto';
import {
  closeSync,
  constants,
  fchmodSync,
  fchownSync,
  fstatSync,
  ftruncateSync,
  lstatSync,
  openSync,
  readSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { MesozooError } from '#protocol/core/errors.ts';

const { O_DIRECTORY, O_NOFOLLOW, O_NONBLOCK, O_WRONLY } = constants;

/**
 * `work` is the sandbox's working directory, whose owner gets the file. Returns false if the file
 * has this content already. Throws NO_FILE, and then has changed nothing.
 *
 * A bind mount follows the inode, so a file that `isMounted` is overwritten instead. That is not
 * atomic.
 */
export function replaceFile(
  work: string,
  path: string,
  content: Buffer,
  isMounted = false,
): boolean {
  const names = path.split('/');
  if (names.includes('..')) throw new MesozooError('NO_FILE', `${path} is outside the sandbox`);
  const descriptors: number[] = [];
  const open = (file: string, flags: number | string) => {
    descriptors.push(openSync(file, flags, 0o600));
    return descriptors.at(-1)!;
  };
  let draft: string | undefined;
  try {
    let directory = open(work, O_DIRECTORY | O_NOFOLLOW);
    const locate = (name: string) => `/proc/self/fd/${directory}/${name}`;
    const { uid, gid } = fstatSync(directory);
    for (const name of names.slice(0, -1)) directory = open(locate(name), O_DIRECTORY | O_NOFOLLOW);
    const target = locate(names.at(-1)!);
    const old = lstatSync(target, { throwIfNoEntry: false });
    if (old?.isFile() && hasContent(open(target, O_NOFOLLOW | O_NONBLOCK), content)) return false;
    if (isMounted) {
      overwrite(open(target, O_WRONLY | O_NOFOLLOW | O_NONBLOCK), uid, content);
      return true;
    }
    const draftPath = locate(`.mesozoo-${randomUUID()}`);
    const file = open(draftPath, 'wx');
    draft = draftPath;
    writeFileSync(file, content);
    fchmodSync(file, old?.isFile() ? old.mode & 0o777 : 0o644);
    if (uid !== process.getuid!()) fchownSync(file, uid, gid);
    renameSync(draft, target);
    return true;
  } catch (cause) {
    if (draft !== undefined) rmSync(draft, { force: true });
    // The rest of Node's message is a path in /proc.
    const [reason] = (cause as Error).message.split(',');
    throw new MesozooError(
      'NO_FILE',
      `cannot replace ${path} (${reason}): repair the sandbox, or restart the service`,
      { cause },
    );
  } finally {
    for (const descriptor of descriptors) closeSync(descriptor);
  }
}

function overwrite(file: number, ownerUid: number, content: Buffer): void {
  const found = fstatSync(file);
  // The task could have linked a file that only the agent may write.
  if (!found.isFile() || found.nlink !== 1 || found.uid !== ownerUid)
    throw new Error("it is no longer the task's own file");
  // Truncating last means that a reader never finds the file empty.
  writeFileSync(file, content);
  ftruncateSync(file, content.length);
}

function hasContent(file: number, content: Buffer): boolean {
  const found = Buffer.alloc(content.length + 1);
  return found.subarray(0, readSync(file, found)).equals(content);
}
