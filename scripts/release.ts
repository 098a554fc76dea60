/**
 * `npm run release`: builds the package, installs it into an empty directory, and runs the example
 * job and a backup there. Only then does it write `mesozoo-VERSION.tgz`, and
 * `mesozoo-client-VERSION.tgz`, which has run a task on that cluster. It publishes nothing.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, delimiter, join, resolve } from 'node:path';
import { buildArchives, getArchivesDirectory } from '../supervisor/install/archives.ts';
import { reservePortOffset } from '../tests/support/nats-server.ts';
import { packClient } from './library/pack.ts';

const CLIENT_PROGRAM = `
  import { connect } from 'mesozoo-client';
  const client = await connect();
  const task = await client.submit({ name: 'client', command: 'true' });
  await client.wait(task);
  await client.close();`;

const root = resolve(import.meta.dirname, '..');
const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
const fileName = `mesozoo-${version}.tgz`;
if (execFileSync('git', ['status', '--porcelain'], { cwd: root }).length > 0) {
  console.error(
    'The checkout has uncommitted changes: commit them, so that the package matches a commit.',
  );
  process.exit(1);
}

const archives = getArchivesDirectory('');
const { digest } = (await buildArchives(archives)).package;
const directory = mkdtempSync(join(tmpdir(), 'mesozoo-release-'));
const portOffset = await reservePortOffset(3, [4222, 5050, 5150]);
const env = {
  ...process.env,
  // Without this checkout's Node, as on a user's host.
  PATH: process.env
    .PATH!.split(delimiter)
    .filter((path) => !path.startsWith(root))
    .join(delimiter),
  MESOZOO_NATS: `nats://127.0.0.1:${4222 + portOffset}`,
};
const mesozoo = (...args: string[]) => run('node_modules/.bin/mesozoo', ...args);

function run(program: string, ...args: string[]): string {
  console.log(`$ ${program} ${args.join(' ')}`);
  return execFileSync(program, args, { cwd: directory, env, encoding: 'utf8', timeout: 600_000 });
}

try {
  copyFileSync(join(archives, digest), join(directory, fileName));
  const client = await packClient(directory);
  run('npm', 'install', '--prefix', '.', '--no-audit', '--no-fund', `./${fileName}`, client);
  assert(mesozoo('--version').startsWith(version));
  try {
    console.log(mesozoo('up', '--detach', '--data', 'data', '--port-offset', `${portOffset}`));
    run('node', '--input-type=module', '--eval', CLIENT_PROGRAM);
    const tasks: { state: string }[] = JSON.parse(mesozoo('ps', '--all', '--json'));
    assert.deepEqual(new Set(tasks.map(({ state }) => state)), new Set(['TASK_FINISHED']));
    mesozoo('backup', 'save', 'backup', '--secrets-kept-elsewhere', '--data', 'data');
    mesozoo('backup', 'verify', 'backup');
  } finally {
    mesozoo('down', '--data', 'data');
  }
  copyFileSync(join(directory, fileName), join(root, fileName));
  console.log(`${fileName} is ready. Its SHA-256 is ${digest}.`);
  copyFileSync(client, join(root, basename(client)));
  console.log(`${basename(client)} is ready.`);
} finally {
  rmSync(directory, { recursive: true, force: true });
}
