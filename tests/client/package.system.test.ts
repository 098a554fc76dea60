/** `mesozoo/client` from the packed package, in another project, on a real cluster. */
import { execFile } from 'node:child_process';
import { copyFileSync, existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { buildArchives, getArchivesDirectory } from '#supervisor/install/archives.ts';
import { startCluster, type TestCluster } from '../cluster/harness.ts';
import { installPackage } from '../support/npm.ts';

const root = resolve(import.meta.dirname, '../..');
/** The host's own Node may be older than ours. */
const node = existsSync('/usr/bin/node') ? '/usr/bin/node' : process.execPath;
const project = mkdtempSync(join(tmpdir(), 'mesozoo-client-'));
let cluster: TestCluster | undefined;

function run(program: string, ...args: string[]) {
  const env = { ...process.env, MESOZOO_NATS: cluster?.natsUrl };
  return promisify(execFile)(program, args, { cwd: project, env, timeout: 240_000 }).catch(
    (error) => {
      throw new Error(`${error.message}${error.stdout}`);
    },
  );
}

beforeAll(async () => {
  const archives = getArchivesDirectory('');
  const { digest } = (await buildArchives(archives)).package;
  copyFileSync(join(archives, digest), join(project, 'mesozoo.tgz'));
  copyFileSync(join(import.meta.dirname, 'program.mts.txt'), join(project, 'program.mts'));
  await installPackage(project, join(project, 'mesozoo.tgz'));
}, 600_000);
afterAll(async () => {
  await cluster?.stop();
  rmSync(project, { recursive: true, force: true });
});

it('a typed program runs each task once, although the leading master is killed', async () => {
  await run(
    process.execPath,
    join(root, 'node_modules/typescript/bin/tsc'),
    ...'--strict --module nodenext --target es2023 --types node --typeRoots'.split(' '),
    ...[join(root, 'node_modules/@types'), 'program.mts'],
  );
  cluster = await startCluster({ coords: 1, masters: 2, agents: 1 });
  const leaderPid = cluster.pidOf(await cluster.leadingMaster());
  const runs = join(project, 'runs');
  expect(await run(node, 'program.mjs', String(leaderPid), runs)).toEqual({
    stdout: 'done\n',
    stderr: '',
  });
  const indices = readFileSync(runs, 'utf8').trim().split('\n').map(Number);
  expect(indices.sort((a, b) => a - b)).toEqual([...Array(30).keys()]);
}, 600_000);

it('CommonJS can require it', async () => {
  const { stdout } = await run(node, '-p', "typeof require('mesozoo/client').connect");
  expect(stdout).toBe('function\n');
});

it('the package has the Python module at both of its paths', () => {
  const read = (...path: string[]) => readFileSync(join(...path), 'utf8');
  const source = 'integrations/python/mesozoo/__init__.py';
  for (const path of [source, 'examples/python/mesozoo.py'])
    expect(read(project, 'node_modules/mesozoo', path)).toBe(read(root, source));
});
