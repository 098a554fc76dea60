/**
 * Checks out a version of mesozoo into its own directory, ready for `npm start`. Node and
 * nats-server are copied, because PSS divides a file's pages among all processes on the host that
 * map it.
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
import { ensureNatsServer } from '#supervisor/nats/nats-server.ts';
import { resolveRevision } from '#tests/operations/releases/build.ts';

const root = fileURLToPath(new URL('../', import.meta.url));
/** Entries of node_modules that are not symlinked: Node, and those that `npm start` writes. */
const NOT_SHARED = ['.bin', '.cache', '.mesozoo-stamp', 'node'];

export interface Checkout {
  readonly directory: string;
  /** Directory to prepend to PATH. Contains nats-server and the Node that runs npm. */
  readonly bin: string;
}

/** Checks out a Git revision or a release such as `1.3.0`, or else copies the working tree. */
export async function checkOut(directory: string, revision?: string): Promise<Checkout> {
  mkdirSync(directory, { recursive: true });
  if (revision === undefined) copyWorkingFiles(directory);
  else
    execFileSync('tar', ['-x', '-C', directory], {
      input: git('archive', resolveRevision(revision)),
    });
  const modules = join(directory, 'node_modules');
  copy(process.execPath, join(modules, 'node', 'bin', 'node'));
  mkdirSync(join(modules, '.bin'));
  symlinkSync('../node/bin/node', join(modules, '.bin', 'node'));
  for (const name of readdirSync(join(root, 'node_modules')))
    if (!NOT_SHARED.includes(name))
      symlinkSync(join(root, 'node_modules', name), join(modules, name));
  // Write the stamp so that the checkout uses this tree's packages instead of installing from its
  // own lock file.
  const lock = readFileSync(join(directory, 'package-lock.json'));
  const digest = createHash('sha256').update(lock).digest('hex');
  writeFileSync(join(modules, '.mesozoo-stamp'), `${digest} dev`);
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
