import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { Surroundings } from '../../core/context.ts';
import { callersWorld, exported, placeOf, type WorldOptions } from './callers-world.ts';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-world-'));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

function world(options: WorldOptions = {}, env: Record<string, string> = {}) {
  const surroundings = {
    env,
    place: () => ({ directory: () => directory, umask: 0o22 }),
    onInterrupt: () => ({ stop: () => undefined }),
  };
  return callersWorld(surroundings as unknown as Surroundings, options);
}
const request = { name: 'a', command: 'true' };

test('a task starts where it was submitted; a mark is there until it has served', () => {
  const caller = world({}, { A: '1' });
  const first = caller.of(request);
  const { cwdMark } = first as { cwdMark?: string };
  expect(first).toEqual({
    ...request,
    cwd: directory,
    cwdMark,
    umask: '022',
    sealedEnv: { A: '1' },
  });
  expect(readdirSync(directory)).toEqual([cwdMark]);
  expect(caller.of(request)).toEqual(first);
  caller.leave();
  expect(readdirSync(directory)).toEqual([]);
});

test('what cannot be marked is told by what it looks like', () => {
  const elsewhere = { directory: () => '/proc', umask: 0o77 };
  const surroundings = { env: {}, place: () => elsewhere } as unknown as Surroundings;
  const caller = callersWorld(surroundings, {});
  expect(caller.of(request)).toMatchObject({
    cwd: '/proc',
    cwdMark: expect.stringMatching(/^\d+(:-?\d+){2}$/),
    umask: '077',
  });
  caller.leave();
});

test('a directory that is named is taken as it is named', () => {
  expect(world({ cwd: 'data' }).of(request)).toEqual({
    ...request,
    cwd: join(directory, 'data'),
    umask: '022',
  });
  expect(world({ cwd: false }).of(request)).toEqual({ ...request, umask: '022' });
  expect(world({ cwd: '/data' }).of(request)).toMatchObject({ cwd: '/data' });
  const ofJob = world().of({ ...request, cwd: '/own' });
  expect(ofJob).toEqual({ ...request, cwd: '/own', umask: '022' });
});

test('files keep their places, and the task starts beside them', () => {
  mkdirSync(join(directory, 'in'));
  writeFileSync(join(directory, 'in/a.txt'), 'ü');
  writeFileSync(join(directory, 'b.bin'), Buffer.from([0xff, 0]));
  writeFileSync(join(directory, 'run.sh'), 'echo hi');
  chmodSync(join(directory, 'run.sh'), 0o755);
  const include = ['in/a.txt', './b.bin', join(directory, 'run.sh')];
  expect(world({ include }).of(request)).toEqual({
    ...request,
    umask: '022',
    files: [
      { path: 'in/a.txt', data: 'ü' },
      { path: 'b.bin', dataBase64: '/wA=' },
      { path: 'run.sh', data: 'echo hi', executable: true },
    ],
  });
});

describe('what cannot be sent', () => {
  test.each([
    ['none.txt', /none\.txt: there is no such file/],
    ['.', /it is a directory: name its files/],
  ])('%s', (path, message) => {
    expect(() => world({ include: [path] })).toThrow(message);
  });

  test('more than a message holds, and no mark is left', () => {
    writeFileSync(join(directory, 'large'), Buffer.alloc(600_000));
    expect(() => world({ include: ['large'] })).toThrow(/586 KiB; 512 KiB can be sent/);
    expect(() => world({}, { A: 'x'.repeat(600_000) }).of(request)).toThrow(/--export/);
    expect(readdirSync(directory)).toEqual(['large']);
  });
});

test.each([
  [undefined, { A: '1', 'b.c': '2', HOME: '/h' }],
  ['all,D=4', { A: '1', 'b.c': '2', HOME: '/h', D: '4' }],
  ['NONE', {}],
  ['A,D=4,MISSING', { A: '1', D: '4' }],
])('--export %s', (choice, expected) => {
  expect(exported({ A: '1', 'b.c': '2', HOME: '/h' }, choice)).toEqual(expected);
});

test('what npx and this program say of themselves stays here', () => {
  const own = { NODE_COMPILE_CACHE: '/x/node_modules/.cache/mesozoo-compile' };
  const ofNpm = { npm_command: 'exec', INIT_CWD: '/x', npm_config_cache: '/c' };
  expect(exported({ ...own, ...ofNpm, npm_config_registry: 'r' })).toEqual({
    npm_config_registry: 'r',
  });
  expect(exported({ NODE_COMPILE_CACHE: '/mine' })).toEqual({ NODE_COMPILE_CACHE: '/mine' });
});

test('another account has another home', () => {
  const caller = world({ cwd: '/' }, { HOME: '/root', USER: 'root', A: '1' });
  expect(caller.of({ ...request, user: 'John.Smith' })).toMatchObject({ sealedEnv: { A: '1' } });
});

test('the directory is called as the shell calls it, if that is the same one', () => {
  const at = (PWD: string) =>
    placeOf({ cwd: () => directory, env: { PWD }, umask: () => 0o22 } as unknown as NodeJS.Process);
  expect(
    at(`${directory}/../${directory.slice(directory.lastIndexOf('/') + 1)}`).directory(),
  ).toContain('/../');
  expect(at('/usr').directory()).toBe(directory);
  const gone = {
    cwd: () => {
      throw new Error('ENOENT');
    },
    umask: () => 0o22,
  } as unknown as NodeJS.Process;
  expect(() => placeOf(gone).directory()).toThrow(/is not there any more/);
});
