import { execFileSync } from 'node:child_process';
import {
  copyFileSync,
  cpSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';

test('the launcher passes the caller’s environment on unchanged', () => {
  const home = mkdtempSync(join(tmpdir(), 'mesozoo-launcher-'));
  onTestFinished(() => rmSync(home, { recursive: true }));
  mkdirSync(join(home, 'cli/launcher'), { recursive: true });
  const launcher = join(home, 'cli', 'mesozoo');
  copyFileSync(join(import.meta.dirname, '../mesozoo'), launcher);
  writeFileSync(join(home, 'cli/launcher/mesozoo.mjs'), 'console.log(JSON.stringify(process.env))');
  const own = { 'a.b': '1', node: 'n7', start: '5', 'BASH_FUNC_greet%%': '() { echo hi; }' };
  const seen = execFileSync(launcher, {
    env: { PATH: process.env.PATH, ...own },
    encoding: 'utf8',
  });
  expect(JSON.parse(seen)).toMatchObject(own);
});

const BUNDLE = 'node_modules/.cache/mesozoo/commands';

/** A clone without a bundler, whose sources print "sources" and whose bundle prints "bundle". */
function createClone(): string {
  const home = mkdtempSync(join(tmpdir(), 'mesozoo-launcher-'));
  onTestFinished(() => rmSync(home, { recursive: true }));
  for (const name of ['launcher', 'mesozoo', 'slurm/bin', 'slurm/start.sh'])
    cpSync(join(import.meta.dirname, '..', name), join(home, 'cli', name), { recursive: true });
  for (const name of [BUNDLE, 'node_modules/node/bin', 'links'])
    mkdirSync(join(home, name), { recursive: true });
  symlinkSync(process.execPath, join(home, 'node_modules/node/bin/node'));
  for (const name of ['package-lock.json', 'squeue.ts', 'other.ts'])
    writeFileSync(join(home, name), '');
  writeFileSync(join(home, 'cli/main.ts'), 'console.log("sources")');
  writeFileSync(join(home, BUNDLE, 'main.cjs'), 'console.log("bundle")');
  const writeManifest = (name: string, sources: string[]) => {
    const inputs = sources.map((path) => [path, statSync(join(home, path)).mtimeMs]);
    writeFileSync(join(home, BUNDLE, name), JSON.stringify({ entry: 'main.cjs', inputs }));
  };
  writeManifest('manifest.json', ['squeue.ts', 'other.ts']);
  writeManifest('manifest.slurm.squeue.json', ['squeue.ts']);
  return home;
}

const run = (program: string, ...args: string[]) =>
  execFileSync(program, args, { env: { PATH: process.env.PATH }, encoding: 'utf8' }).trim();

test.each([
  ['cli/mesozoo', 'mesozoo', ''],
  ['cli', 'cli', '/mesozoo'],
  ['cli/slurm', 'slurm', '/../mesozoo'],
  ['cli/slurm/bin/squeue', 'squeue', ''],
  ['cli/slurm/bin', 'bin', '/squeue'],
  ['cli/slurm', 'slurm', '/bin/squeue'],
])('a command starts through a link to %s, as %s%s', (target, link, rest) => {
  const home = createClone();
  symlinkSync(join(home, target), join(home, 'links', link));
  expect(run(`${home}/links/${link}${rest}`)).toBe('bundle');
});

test.each(['mesozoo', 'slurm/bin/srun'])('Node ignores an --env-file given to %s', (script) => {
  expect(run(`${createClone()}/cli/${script}`, 'docker', '--env-file', 'missing')).toBe('bundle');
});

test.each(['mesozoo', 'slurm/bin/srun'])('%s names its release, not the link to it', (script) => {
  const home = realpathSync(createClone());
  symlinkSync(home, join(home, 'links/current'));
  writeFileSync(join(home, BUNDLE, 'main.cjs'), 'console.log(process.argv[1])');
  expect(run(`${home}/links/current/cli/${script}`)).toBe(`${home}/cli/launcher/run-cli.cjs`);
});

test('a command uses its own code cache, until one of its own sources changes', () => {
  const home = createClone();
  utimesSync(join(home, 'other.ts'), 1, 1);
  expect(run(`${home}/cli/slurm/bin/squeue`, '-h')).toBe('bundle');
  expect(readdirSync(join(home, BUNDLE))).toContain('main.cjs.slurm.squeue.compiled');
  expect(run(`${home}/cli/slurm/bin/sprio`)).toBe('sources');
  utimesSync(join(home, 'squeue.ts'), 1, 1);
  expect(run(`${home}/cli/slurm/bin/squeue`)).toBe('sources');
});

test('a server saves its compiled code before it ends, where only its account can write', () => {
  const home = createClone();
  const bundle = join(home, 'node_modules/.cache/mesozoo/server');
  cpSync(join(home, BUNDLE), bundle, { recursive: true });
  const program = 'console.log(process.umask(0)); setImmediate(() => process.kill(process.pid, 9))';
  writeFileSync(join(bundle, 'main.cjs'), program);
  const server = `${process.execPath} ${home}/cli/launcher/run-server.cjs ${home}/server.ts`;
  expect(run('sh', '-c', `umask 0; ${server}; true`)).toBe('0');
  const saved = globSync('compiled/**', { cwd: bundle }).map((path) =>
    statSync(join(bundle, path)),
  );
  expect(saved.filter((each) => each.isFile())).toHaveLength(1);
  expect(saved.filter(({ mode }) => mode & 0o022)).toEqual([]);
});

test.each(['mesozoo.mjs', 'run-cli.cjs', 'run-server.cjs'])('%s refuses an older Node', (file) => {
  const older =
    'data:text/javascript,Object.defineProperty(process.versions,"node",{value:"25.9.0"})';
  const start = () =>
    run(process.execPath, '--import', older, `${createClone()}/cli/launcher/${file}`);
  // A supervisor that tests a release reports only a line of this form.
  expect(start).toThrow(/^Error: .* needs Node 26 or later, but .* is 25\.9\.0\. Install/m);
});
