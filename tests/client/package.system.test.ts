/** The packages `mesozoo-client` and `mesozoo`, in another project, on a real cluster. */
import { execFile } from 'node:child_process';
import {
  copyFileSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { buildSync } from 'esbuild';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { buildArchives, getArchivesDirectory } from '#supervisor/install/archives.ts';
import { ensureNatsServer } from '#supervisor/nats/nats-server.ts';
import { packClient } from '../../scripts/library/pack.ts';
import { startCluster, type TestCluster } from '../cluster/harness.ts';
import { installPackage } from '../support/npm.ts';

const root = resolve(import.meta.dirname, '../..');
const node = process.execPath;
const directory = mkdtempSync(join(tmpdir(), 'mesozoo-client-'));
const project = join(directory, 'project');
const LIBRARY_OUTPUT = { stdout: 'TASK_FINISHED true\n', stderr: '' };
let cluster: TestCluster | undefined;

function run(program: string, args: string[], variables: NodeJS.ProcessEnv = {}) {
  const env = { ...process.env, MESOZOO_NATS: cluster?.natsUrl, ...variables };
  return promisify(execFile)(program, args, { cwd: project, env, timeout: 240_000 }).catch(
    (error) => {
      throw new Error(`${error.message}${error.stdout}`);
    },
  );
}

function compile(args: string) {
  const common = '--strict --exactOptionalPropertyTypes --target es2022 --singleThreaded';
  return run(process.execPath, [
    join(root, 'node_modules/typescript/bin/tsc'),
    ...`${common} ${args}`.split(' '),
  ]);
}

function copyProgram(source: string, name = source, edit = (text: string) => text): void {
  writeFileSync(
    join(project, name),
    edit(readFileSync(join(import.meta.dirname, `${source}.txt`), 'utf8')),
  );
}

/** Stands in for an install from the registry. */
function linkModule(path: string, target = join(root, 'node_modules', path)): void {
  const link = join(project, 'node_modules', path);
  mkdirSync(dirname(link), { recursive: true });
  symlinkSync(target, link);
}

beforeAll(async () => {
  const archives = getArchivesDirectory('');
  const { digest } = (await buildArchives(archives)).package;
  copyFileSync(join(archives, digest), join(directory, 'mesozoo.tgz'));
  mkdirSync(project);
  await installPackage(project, join(directory, 'mesozoo.tgz'), await packClient(directory));
}, 1_200_000);
afterAll(() => rmSync(directory, { recursive: true, force: true }));

it('mesozoo-client takes at most 8 MB, and needs nothing else', async () => {
  const { stdout } = await run('du', ['-sk', 'node_modules/mesozoo-client']);
  expect(Number.parseInt(stdout, 10) * 1024).toBeLessThan(8e6);
  const read = (name: string) =>
    readFileSync(join(project, 'node_modules/mesozoo-client', name), 'utf8');
  expect(read('package.json')).not.toMatch(/dependencies|scripts/i);
  const files = readdirSync(join(project, 'node_modules/mesozoo-client'));
  const unportable = /__dirname|__filename/;
  expect(files.filter((name) => name.endsWith('.cjs') && unportable.test(read(name)))).toEqual([]);
});

it('both packages export the same names, as the same objects for import and require', async () => {
  const program = `
    const pairs = [['mesozoo-client', 'mesozoo/client'], ['mesozoo-client/framework', 'mesozoo/framework']];
    for (const pair of pairs)
      for (const path of pair)
        import(path).then((imported) => {
          for (const name of Object.keys(require(pair[0])))
            if (!imported[name] || imported[name] !== require(path)[name]) console.log(path, name);
        });`;
  expect((await run(node, ['-e', program])).stdout).toBe('');
});

describe('a typed program', { timeout: 300_000 }, () => {
  beforeAll(async () => {
    const toMainPackage = (text: string) =>
      text.replace("mesozoo-client'", "mesozoo/client'").replace('mesozoo-client/', 'mesozoo/');
    copyProgram('library.ts', 'small.mts');
    copyProgram('library.ts', 'small.cts');
    copyProgram('library.ts', 'main.mts', toMainPackage);
    // The project has no other package yet, so the declarations must be complete.
    await compile('--module nodenext small.mts small.cts main.mts');
    await compile('--module preserve --moduleResolution bundler --noEmit small.mts');
    for (const name of ['@types/node', 'nats', 'zod']) linkModule(name);
    copyProgram('program.mts');
    copyProgram('shared-connection.mts');
    await compile(
      '--module nodenext --types node --skipLibCheck program.mts shared-connection.mts',
    );
    cluster = await startCluster({ coords: 1, masters: 2, agents: 1 });
  }, 600_000);
  afterAll(() => cluster?.stop());

  it.each(['small.mjs', 'small.cjs', 'main.mjs'])(
    'runs as %s without require(esm)',
    async (file) => {
      const { stdout } = await run(node, ['-p', 'process.features.require_module']);
      const flags = stdout.includes('true') ? ['--no-experimental-require-module'] : [];
      expect(await run(node, [...flags, file])).toEqual(LIBRARY_OUTPUT);
    },
  );

  it.each([
    ['small.cjs', 'cjs'],
    ['small.mjs', 'esm'],
    ['main.mjs', 'cjs'],
    ['main.mjs', 'esm'],
  ] as const)(
    'runs outside the project when esbuild has bundled %s as %s',
    async (file, format) => {
      const outfile = join(directory, format === 'esm' ? 'bundle.mjs' : 'bundle.cjs');
      const { warnings } = buildSync({
        entryPoints: [join(project, file)],
        bundle: true,
        minify: true,
        platform: 'node',
        format,
        outfile,
      });
      expect(warnings).toEqual([]);
      expect(await run(node, [outfile])).toEqual(LIBRARY_OUTPUT);
    },
  );

  it('shares its own NATS connection with the client', async () => {
    expect(await run(node, ['shared-connection.mjs'])).toEqual({ stdout: 'done\n', stderr: '' });
  });

  it('runs each task once, although the leading master is killed', async () => {
    const leaderPid = cluster!.pidOf(await cluster!.leadingMaster());
    const runs = join(project, 'runs');
    expect(await run(node, ['program.mjs', String(leaderPid), runs])).toEqual({
      stdout: 'done\n',
      stderr: '',
    });
    const indices = readFileSync(runs, 'utf8').trim().split('\n').map(Number);
    expect(indices.sort((a, b) => a - b)).toEqual([...Array(30).keys()]);
  });
});

it("mesozoo/testing serves Vitest's parallel workers, and cleans up after a killed one", async () => {
  linkModule('vitest');
  const files = ['stopped.test.mts', 'killed.test.mts'];
  for (const file of files) copyProgram('vitest-suite.ts', file);
  const home = join(directory, 'home');
  mkdirSync(home);
  const natsServer = await ensureNatsServer(() => undefined);
  const env = {
    HOME: home,
    TMPDIR: home,
    PATH: `${dirname(natsServer.path)}:${process.env.PATH}`,
    NO_COLOR: '1',
  };
  const vitest = run(node, ['node_modules/vitest/vitest.mjs', 'run', '--maxWorkers=2'], env);
  await expect(vitest).rejects.toThrow(/Tests +1 passed \(\d\)/);
  const listLeftovers = () => globSync('{.,.config,.cache,.local/*}/mesozoo*', { cwd: home });
  await expect.poll(listLeftovers, { timeout: 120_000 }).toEqual([]);
  const { stdout } = await run('ps', ['-e', '-ww', '-o', 'pid=,args=']);
  expect(stdout).not.toContain(home);
  for (const file of files)
    expect(stdout).not.toContain(
      `${readFileSync(join(project, `${file}.pid`), 'utf8').trim()} sleep 600`,
    );
}, 400_000);

it('the package has the Python module', () => {
  const read = (...path: string[]) => readFileSync(join(...path), 'utf8');
  const path = 'integrations/python/mesozoo/_host/start.py';
  expect(read(project, 'node_modules/mesozoo', path)).toBe(read(root, path));
});
