/**
 * A version of ours in a directory of its own, ready for `npm start`. It has copies of Node and nats-server: PSS divides
 * the pages of a file among all processes of the machine that run it.
 */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { ensureNatsServer } from '../../supervisor/nats/nats-server.ts';

const root = fileURLToPath(new URL('../../', import.meta.url));
/** What a start writes, and Node. */
const NOT_SHARED = ['.bin', '.cache', '.mesozoo-stamp', 'node'];

export interface Checkout {
  readonly directory: string;
  /** To stand first in the PATH: with nats-server, and with the Node on which npm runs. */
  readonly bin: string;
}

/** `revision`: of git; without it the files as they are now. */
export async function checkOut(directory: string, revision?: string): Promise<Checkout> {
  mkdirSync(directory, { recursive: true });
  if (revision === undefined) copyWorkingFiles(directory);
  else execFileSync('tar', ['-x', '-C', directory], { input: git('archive', revision) });
  const modules = join(directory, 'node_modules');
  copy(process.execPath, join(modules, 'node', 'bin', 'node'));
  mkdirSync(join(modules, '.bin'));
  symlinkSync('../node/bin/node', join(modules, '.bin', 'node'));
  for (const name of readdirSync(join(root, 'node_modules')))
    if (!NOT_SHARED.includes(name))
      symlinkSync(join(root, 'node_modules', name), join(modules, name));
  // It runs with our packages, whatever its own lock file says: nothing is installed.
  const lock = readFileSync(join(directory, 'package-lock.json'));
  writeFileSync(join(modules, '.mesozoo-stamp'), createHash('sha256').update(lock).digest('hex'));
  const bin = join(directory, 'bin');
  copy((await ensureNatsServer(console.error)).path, join(bin, 'nats-server'));
  copy(process.env.npm_node_execpath ?? process.execPath, join(bin, 'node'));
  return { directory, bin };
}

function copyWorkingFiles(directory: string): void {
  const listed = git('ls-files', '-z', '--cached', '--others', '--exclude-standard');
  for (const file of listed.toString().split('\0'))
    if (file !== '' && existsSync(join(root, file))) copy(join(root, file), join(directory, file));
}

function git(...args: string[]): Buffer {
  return execFileSync('git', args, { cwd: root, maxBuffer: 1024 ** 3 });
}

function copy(from: string, to: string): void {
  mkdirSync(dirname(to), { recursive: true });
  copyFileSync(from, to);
}
