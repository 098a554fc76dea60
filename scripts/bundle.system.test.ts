import { spawn, spawnSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type OutputChunk, rolldown } from 'rolldown';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { getProgramArgs } from '../runtime/process/programs.ts';
import { version } from '../runtime/process/version.ts';
import { bundleProgram, makeRequiresLazy } from './bundle.ts';
import { COMMAND_TABLES } from './plugins/command-modules.ts';
import { recordInputTimes } from './plugins/input-times.ts';

const root = fileURLToPath(new URL('../', import.meta.url));
/** The test bundle is built inside node_modules, so that its external packages resolve. */
const cache = fileURLToPath(new URL('../node_modules/.cache/', import.meta.url));
let directory: string;
let chunks: OutputChunk[];
beforeAll(async () => {
  mkdirSync(cache, { recursive: true });
  directory = mkdtempSync(join(cache, 'mesozoo-test-'));
  chunks = await bundleProgram(directory, 'commands');
  writeFileSync(
    join(directory, 'start.cjs'),
    `process.on('exit', () => {
      console.error(process.moduleLoadList.join());
      console.error('loaded', Object.keys(require.cache).join());
    });
    require('./commands/${readManifest().entry}');`,
  );
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

function readManifest(name = 'manifest.json'): { entry: string; inputs: [string, number][] } {
  return JSON.parse(readFileSync(join(directory, 'commands', name), 'utf8'));
}

/** Runs the bundled command line. The last line of stderr lists the files that it loaded. */
function run(...args: string[]): Promise<{ code: number | null; stdout: string; stderr: string }> {
  const start = join(directory, 'start.cjs');
  const child = spawn(process.execPath, [start, ...args], { stdio: ['ignore', 'pipe', 'pipe'] });
  let stdout = '';
  let stderr = '';
  child.stdout.on('data', (data: Buffer) => {
    stdout += data.toString();
  });
  child.stderr.on('data', (data: Buffer) => {
    stderr += data.toString();
  });
  return new Promise((resolve) => child.on('close', (code) => resolve({ code, stdout, stderr })));
}

/** Returns the modules in the files that `run` reports as loaded. */
function listLoadedModules(stderr: string): string[] {
  const [_start, ...files] = /^loaded (.*)/m.exec(stderr)![1]!.split(',');
  return files.flatMap(
    (file) => chunks.find(({ fileName }) => fileName === basename(file))?.moduleIds ?? [file],
  );
}

describe('the bundle', () => {
  test('runs the command line and finds files relative to its sources', async () => {
    expect(await run('--version')).toMatchObject({ code: 0, stdout: `${version}\n` });
    const help = await run('--help');
    for (const command of ['up', 'submit', 'inspect', 'zk'])
      expect(help.stdout).toMatch(new RegExp(`^ +${command} `, 'm'));
  });

  test.concurrent.each([
    'ps',
    'submit true',
    'slurm squeue',
    'slurm sbatch --wrap true',
    'slurm srun true',
  ])('%s loads only the packages that it needs to connect', async (line) => {
    const { stderr } = await run('--nats', 'nats://127.0.0.1:1', ...line.split(' '));
    expect(stderr).toContain('No cluster answers');
    const packages = listLoadedModules(stderr).flatMap(
      (id) => /.*\/node_modules\/([^/]+)/.exec(id)?.[1] ?? [],
    );
    expect(new Set(packages)).toEqual(new Set(['commander', 'msgpackr', 'nats']));
    expect(stderr).toContain('NativeModule net,');
    expect(stderr).not.toContain('NativeModule crypto,');
  });

  test('loads no command for --version', async () => {
    const modules = listLoadedModules((await run('--version')).stderr);
    expect(modules).toContain(`${root}cli/program.ts`);
    expect(modules.filter((id) => id.startsWith(`${root}cli/commands/`))).toEqual([]);
  });

  test('lists its inputs in the manifest', () => {
    const paths = readManifest().inputs.map(([path]) => path);
    expect(paths).toContain('cli/main.ts');
    expect(paths).toContain('package-lock.json');
  });

  test('lists for a frequent command what it can load at any time, and no other command', () => {
    const paths = readManifest('manifest.slurm.squeue.json').inputs.map(([path]) => path);
    for (const path of [
      'cli/main.ts',
      'cli/slurm/commands/squeue.ts',
      'runtime/net/agent-connection.ts',
      'package-lock.json',
    ])
      expect(paths).toContain(path);
    expect(paths).not.toContain('cli/up/commands.ts');
  });

  // Those manifests omit whatever these files import on demand.
  test('has command tables that import on demand only commands, and what --data needs', () => {
    const others = COMMAND_TABLES.flatMap(
      (file) =>
        readFileSync(file, 'utf8').match(/(?<!: async \(\) => \(await )import\(.*\)/g) ?? [],
    );
    expect(others).toEqual([
      // Only `up` loads it, which has that option.
      "import('#supervisor/start/earlier-release.ts')).readUpArguments(args)",
      "import('#supervisor/config/options.ts')",
      "import('#supervisor/upgrade/handover.ts')",
    ]);
  });

  test('contains no absolute path of the build host', () => {
    for (const name of readdirSync(join(directory, 'commands')))
      expect(readFileSync(join(directory, 'commands', name), 'utf8'), name).not.toContain(root);
  });
});

test('a source that is edited during a build keeps the time of the version that was read', async () => {
  const input = join(directory, 'edited.js');
  writeFileSync(input, 'console.log(1)');
  utimesSync(input, 1, 1);
  const mtimesMs = new Map<string, number>();
  const editor = { name: 'editor', buildEnd: () => writeFileSync(input, 'console.log(2)') };
  const plugins = [editor, recordInputTimes(mtimesMs, (id) => id === input)];
  const build = await rolldown({ input, plugins });
  const { output } = await build.generate();
  await build.close();
  expect(output[0].code).toContain('log(1)');
  expect([...mtimesMs]).toEqual([[input, 1000]]);
});

describe('the code cache', () => {
  /** Runs a bundle of two chunks that require each other, and returns its output. */
  function runCached(cacheName: string, exitCode = 0, afterwards = ''): string {
    const entry = join(directory, 'one.cjs');
    writeFileSync(
      entry,
      `exports.word = 'hi'; console.log(require('./two.cjs').say()); process.exitCode = +process.argv[1];`,
    );
    writeFileSync(join(directory, 'two.cjs'), `exports.say = () => require('./one.cjs').word;`);
    const program = `require('${root}cli/launcher/code-cache.cjs').runWithCodeCache('${entry}', (name) => '${directory}/${cacheName}/' + name); ${afterwards}`;
    const result = spawnSync(process.execPath, ['-e', program, `${exitCode}`], {
      encoding: 'utf8',
    });
    expect(result.status).toBe(exitCode);
    return result.stdout + result.stderr;
  }

  test('is written after the first successful run and then reused', () => {
    runCached('kept', 1);
    expect(existsSync(join(directory, 'kept'))).toBe(false);
    runCached('kept');
    const { ino } = statSync(join(directory, 'kept', 'two.cjs'));
    expect(runCached('kept')).toBe('hi\n');
    expect(statSync(join(directory, 'kept', 'two.cjs')).ino).toBe(ino);
  });

  test('is replaced when V8 rejects it', () => {
    mkdirSync(join(directory, 'foreign'));
    writeFileSync(join(directory, 'foreign', 'one.cjs'), '');
    expect(runCached('foreign')).toBe('hi\n');
    expect(statSync(join(directory, 'foreign', 'one.cjs')).size).toBeGreaterThan(0);
  });

  test('is not written by a run that has changed a flag of V8', () => {
    runCached('tuned', 0, `v8.setFlagsFromString('--heap-growing-percent=200')`);
    expect(existsSync(join(directory, 'tuned'))).toBe(false);
  });

  test('is optional when it cannot be written', () =>
    expect(runCached('one.cjs/no-directory')).toBe('hi\n'));
});

describe('a server', () => {
  /** Starts a coord without options and returns the stack of its configuration error. */
  function captureStack(env: object): string {
    const { stderr, status } = spawnSync(process.execPath, getProgramArgs('coord'), {
      env: { ...env },
      encoding: 'utf8',
    });
    expect(status, stderr).toBe(64);
    return JSON.parse(stderr).error.stack;
  }

  test('reports the same files and lines from its bundle as from its sources', () => {
    const positions = (stack: string) => stack.match(/\/\w[\w/.-]+\.ts:\d+/g);
    const [bundled, plain] = [captureStack({}), captureStack({ MESOZOO_FROM_SOURCES: '1' })];
    expect(bundled).toContain('modules/cjs/');
    expect(plain).toContain('modules/esm/');
    expect(positions(bundled)).toContainEqual(
      expect.stringContaining(`${root}runtime/process/config.ts:`),
    );
    expect(positions(bundled)).toEqual(positions(plain));
    expect(bundled).toMatch(/^MesozooError: .*\n +at readConfig /);
  }, 60_000);
});

test.each([
  ['const a = require("a");\na.b(a.c);', '(a()).b((a()).c);'],
  ['let a = require("a");\na = r.toESM(a, 1);\nnew a.default();', 'new (a()).default();'],
  ['const a = require("a");\nx.a.b; $a.b;', 'x.a.b; $a.b;'],
  ['const a = require("a");\n[...a.b()];', '[...(a()).b()]'],
  ['const a = require("a");\na.b(a);', 'const a = require("a");'],
  ['exports.a = require("a");', 'get: () => require("a")'],
  ['const { b } = require("a");', 'const { b } = require("a");'],
])('%s is required when it is used', (code, expected) => {
  expect(makeRequiresLazy(code)).toContain(expected);
});
