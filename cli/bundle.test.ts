import { spawn, spawnSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { programStart } from '../runtime/process/programs.ts';
import { bundleProgram, requiredWhenUsed } from './bundle.ts';

const root = fileURLToPath(new URL('../', import.meta.url));
/** Below node_modules: what is not in the bundle is found from there. */
const cache = fileURLToPath(new URL('../node_modules/.cache/', import.meta.url));
let directory: string;
beforeAll(async () => {
  mkdirSync(cache, { recursive: true });
  directory = mkdtempSync(join(cache, 'mesozoo-test-'));
  await bundleProgram(directory, 'commands');
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

function made(): { entry: string; inputs: [string, number][] } {
  return JSON.parse(readFileSync(join(directory, 'commands', 'made.json'), 'utf8'));
}

/** Ends with the files that it has loaded on standard error. */
function run(...args: string[]): Promise<{ code: number | null; stdout: string; stderr: string }> {
  const start = join(directory, 'start.cjs');
  writeFileSync(
    start,
    `process.on('exit', () => console.error('loaded', Object.keys(require.cache).join()));\nrequire('./commands/${made().entry}');`,
  );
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

describe('the bundle', () => {
  test('is the command line, and finds what lies beside its sources', async () => {
    const { version } = JSON.parse(
      readFileSync(new URL('../package.json', import.meta.url), 'utf8'),
    ) as { version: string };
    expect(await run('--version')).toMatchObject({ code: 0, stdout: `${version}\n` });
    const help = await run('--help');
    for (const command of ['up', 'submit', 'inspect', 'zk'])
      expect(help.stdout).toMatch(new RegExp(`^ +${command} `, 'm'));
  });

  test.each([['ps'], ['submit', 'true']])('%s needs no schemas', async (...args) => {
    const ran = await run('--nats', 'nats://127.0.0.1:1', ...args);
    expect(ran.stderr).toMatch(/^mesozoo: No cluster answers/);
    expect(ran.code).toBe(3);
    expect(ran.stderr).toMatch(/^loaded .*main-.*\.cjs/m);
    expect(ran.stderr).not.toMatch(/zod|job-|nacl/);
  });

  test('knows what it was made from', () => {
    const paths = made().inputs.map(([path]) => path);
    expect(paths).toContain('cli/main.ts');
    expect(paths).toContain('package-lock.json');
  });

  test('holds no path of this machine', () => {
    for (const name of readdirSync(join(directory, 'commands')))
      expect(readFileSync(join(directory, 'commands', name), 'utf8'), name).not.toContain(root);
  });
});

describe('compiled code', () => {
  /** A bundle of two files that require each other; says what it has printed. */
  function runKeeping(place: string, exitCode = 0): string {
    const entry = join(directory, 'one.cjs');
    writeFileSync(
      entry,
      `exports.word = 'hi'; console.log(require('./two.cjs').say()); process.exitCode = +process.argv[1];`,
    );
    writeFileSync(join(directory, 'two.cjs'), `exports.say = () => require('./one.cjs').word;`);
    const program = `require('${root}cli/compiled.cjs').runCompiled('${entry}', (name) => '${directory}/${place}/' + name)`;
    const ran = spawnSync(process.execPath, ['-e', program, `${exitCode}`], { encoding: 'utf8' });
    expect(ran.status).toBe(exitCode);
    return ran.stdout + ran.stderr;
  }

  test('is kept after the first run that succeeds, and used from then on', () => {
    runKeeping('kept', 1);
    expect(existsSync(join(directory, 'kept'))).toBe(false);
    runKeeping('kept');
    const { ino } = statSync(join(directory, 'kept', 'two.cjs'));
    expect(runKeeping('kept')).toBe('hi\n');
    expect(statSync(join(directory, 'kept', 'two.cjs')).ino).toBe(ino);
  });

  test('that V8 refuses is replaced', () => {
    mkdirSync(join(directory, 'foreign'));
    writeFileSync(join(directory, 'foreign', 'one.cjs'), '');
    expect(runKeeping('foreign')).toBe('hi\n');
    expect(statSync(join(directory, 'foreign', 'one.cjs')).size).toBeGreaterThan(0);
  });

  test('need not be kept', () => expect(runKeeping('one.cjs/no-directory')).toBe('hi\n'));
});

describe('a server', () => {
  /** The stack of the error with which a coord ends that has no options. */
  function stackOf(env: object): string {
    const { stderr, status } = spawnSync(process.execPath, programStart('coord'), {
      env: { ...env },
      encoding: 'utf8',
    });
    expect(status, stderr).toBe(64);
    return JSON.parse(stderr).error.stack;
  }

  test('tells from its bundle the files and lines that its sources tell', () => {
    const places = (stack: string) => stack.match(/\/\w[\w/.-]+\.ts:\d+/g);
    const [bundled, plain] = [stackOf({}), stackOf({ MESOZOO_FROM_SOURCES: '1' })];
    expect(bundled).toContain('modules/cjs/');
    expect(plain).toContain('modules/esm/');
    expect(places(bundled)).toContainEqual(
      expect.stringContaining(`${root}runtime/process/config.ts:`),
    );
    expect(places(bundled)).toEqual(places(plain));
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
  expect(requiredWhenUsed(code)).toContain(expected);
});
