/** Replaces a file in the sandbox of a running task. */
import { randomUUID } from 'node:crypto';
import {
  constants,
  fchmodSync,
  fchownSync,
  fstatSync,
  ftruncateSync,
  readSync,
  renameSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { MesozooError } from '#protocol/core/errors.ts';
import { tryRead } from '../../basics/try-read.ts';
import { TaskDirectory } from './task-directory.ts';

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
  const name = names.pop()!;
  try {
    using directory = new TaskDirectory(work);
    for (const parent of names) directory.enter(parent);
    // Whatever else the task has put under this name is replaced like a missing file.
    const old = tryRead(() => directory.openFile(name, constants.O_RDONLY));
    if (old !== undefined && hasContent(old, content)) return false;
    if (isMounted) overwrite(directory.openFile(name, constants.O_WRONLY), content);
    else install(directory, name, content, old === undefined ? 0o644 : fstatSync(old).mode & 0o777);
    return true;
  } catch (cause) {
    // The rest of Node's message is a path in /proc.
    const [reason] = (cause as Error).message.split(',');
    throw new MesozooError(
      'NO_FILE',
      `cannot replace ${path} (${reason}): repair the sandbox, or restart the service`,
      { cause },
    );
  }
}

function install(directory: TaskDirectory, name: string, content: Buffer, mode: number): void {
  const { uid, gid } = directory.owner;
  const draft = `.mesozoo-${randomUUID()}`;
  const file = directory.createFile(draft);
  try {
    writeFileSync(file, content);
    fchmodSync(file, mode);
    if (uid !== process.getuid!()) fchownSync(file, uid, gid);
    renameSync(directory.locate(draft), directory.locate(name));
  } catch (error) {
    unlinkSync(directory.locate(draft));
    throw error;
  }
}

function overwrite(file: number, content: Buffer): void {
  // Truncating last means that a reader never finds the file empty.
  writeFileSync(file, content);
  ftruncateSync(file, content.length);
}

function hasContent(file: number, content: Buffer): boolean {
  const found = Buffer.alloc(content.length + 1);
  return found.subarray(0, readSync(file, found)).equals(content);
}
