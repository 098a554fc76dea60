import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { getCurrentAccount } from '#runtime/auth/current-account.ts';
import type { Platform } from '../../core/context.ts';
import {
  createSubmitEnvironment,
  getWorkingDirectory,
  type SubmitEnvironmentOptions,
  selectExported,
} from './submit-environment.ts';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-world-'));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

function submitEnvironment(
  options: SubmitEnvironmentOptions = {},
  env: Record<string, string> = {},
  ownerAccount?: string,
) {
  const platform = {
    env,
    workingDirectory: () => ({ directory: () => directory, umask: 0o22 }),
    onInterrupt: () => ({ stop: () => undefined }),
  };
  return createSubmitEnvironment(platform as unknown as Platform, options, ownerAccount);
}
const request = { name: 'a', command: 'true' };

test('a task starts in the submit directory, whose marker file exists until the cleanup', () => {
  const caller = submitEnvironment({}, { A: '1' });
  const first = caller.apply(request);
  const { cwdMarker } = first as { cwdMarker?: string };
  expect(first).toEqual({
    ...request,
    cwd: directory,
    cwdMarker,
    umask: '022',
    sealedEnv: { A: '1' },
  });
  expect(readdirSync(directory)).toEqual([cwdMarker]);
  expect(caller.apply(request)).toEqual(first);
  caller.cleanUp();
  expect(readdirSync(directory)).toEqual([]);
});

test('a read-only directory is identified by its inode and timestamps', () => {
  const elsewhere = { directory: () => '/proc', umask: 0o77 };
  const platform = { env: {}, workingDirectory: () => elsewhere } as unknown as Platform;
  const caller = createSubmitEnvironment(platform, {}, undefined);
  expect(caller.apply(request)).toMatchObject({
    cwd: '/proc',
    cwdMarker: expect.stringMatching(/^\d+(:-?\d+){2}$/),
    umask: '077',
  });
  caller.cleanUp();
});

test('an explicit directory needs no marker', () => {
  expect(submitEnvironment({ cwd: 'data' }).apply(request)).toEqual({
    ...request,
    cwd: join(directory, 'data'),
    umask: '022',
  });
  expect(submitEnvironment({ cwd: false }).apply(request)).toEqual({ ...request, umask: '022' });
  expect(submitEnvironment({ cwd: '/data' }).apply(request)).toMatchObject({ cwd: '/data' });
  const ofJob = submitEnvironment().apply({ ...request, cwd: '/own' });
  expect(ofJob).toEqual({ ...request, cwd: '/own', umask: '022' });
});

test('included files keep their relative paths, and the task starts in its sandbox', () => {
  mkdirSync(join(directory, 'in'));
  writeFileSync(join(directory, 'in/a.txt'), 'ü');
  writeFileSync(join(directory, 'b.bin'), Buffer.from([0xff, 0]));
  writeFileSync(join(directory, 'run.sh'), 'echo hi');
  chmodSync(join(directory, 'run.sh'), 0o755);
  const include = ['in/a.txt', './b.bin', join(directory, 'run.sh')];
  expect(submitEnvironment({ include }).apply(request)).toEqual({
    ...request,
    umask: '022',
    files: [
      { path: 'in/a.txt', data: 'ü' },
      { path: 'b.bin', dataBase64: '/wA=' },
      { path: 'run.sh', data: 'echo hi', executable: true },
    ],
  });
});

describe('invalid files are rejected', () => {
  test.each([
    ['none.txt', /none\.txt: there is no such file/],
    ['.', /is a directory; send it as a source/],
  ])('%s', (path, message) => {
    expect(() => submitEnvironment({ include: [path] })).toThrow(message);
  });

  test('an oversized request leaves no marker file', () => {
    writeFileSync(join(directory, 'large'), Buffer.alloc(600_000));
    expect(() => submitEnvironment({ include: ['large'] })).toThrow(
      /586 KiB, but the limit is 512 KiB/,
    );
    expect(() => submitEnvironment({}, { A: 'x'.repeat(600_000) }).apply(request)).toThrow(
      /--export/,
    );
    expect(readdirSync(directory)).toEqual(['large']);
  });
});

test.each([
  [undefined, { A: '1', 'b.c': '2', HOME: '/h' }],
  ['all,D=4', { A: '1', 'b.c': '2', HOME: '/h', D: '4' }],
  ['NONE', {}],
  ['A,D=4,MISSING', { A: '1', D: '4' }],
])('--export %s', (choice, expected) => {
  expect(selectExported({ A: '1', 'b.c': '2', HOME: '/h' }, choice)).toEqual(expected);
});

test('variables set by npx and by the launcher are not exported', () => {
  const own = { NODE_COMPILE_CACHE: '/x/node_modules/.cache/mesozoo-compile' };
  const ofNpm = { npm_command: 'exec', INIT_CWD: '/x', npm_config_cache: '/c' };
  expect(selectExported({ ...own, ...ofNpm, npm_config_registry: 'r' })).toEqual({
    npm_config_registry: 'r',
  });
  expect(selectExported({ NODE_COMPILE_CACHE: '/mine' })).toEqual({ NODE_COMPILE_CACHE: '/mine' });
});

const PERSONAL = { HOME: '/root', USER: 'root', PATH: '/root/bin', API_TOKEN: 'secret' };

test.each([
  [undefined, undefined],
  ['NONE', undefined],
  ['API_TOKEN', { API_TOKEN: 'secret' }],
  ['ALL', { API_TOKEN: 'secret' }],
  ['all,PATH,A=1', { API_TOKEN: 'secret', PATH: '/root/bin', A: '1' }],
])('with --export %s, another account gets only what is named', (selection, expected) => {
  const options = { cwd: '/', ...(selection && { export: selection }) };
  const requests: Partial<SubmitInput>[] = [
    submitEnvironment(options, PERSONAL).apply({ ...request, user: 'John.Smith' }),
    submitEnvironment(options, PERSONAL, 'John.Smith').apply(request),
  ];
  expect(requests.map(({ sealedEnv }) => sealedEnv)).toEqual([expected, expected]);
});

test.each([undefined, getCurrentAccount(), String(process.geteuid!())])(
  'the own account gets all variables, also as the user %s',
  (user) => {
    const caller = submitEnvironment({ cwd: '/' }, PERSONAL, getCurrentAccount());
    expect(caller.apply({ ...request, user })).toMatchObject({ sealedEnv: PERSONAL });
  },
);

test('$PWD is used if it names the current directory', () => {
  const at = (PWD: string) =>
    getWorkingDirectory({
      cwd: () => directory,
      env: { PWD },
      umask: () => 0o22,
    } as unknown as NodeJS.Process);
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
  expect(() => getWorkingDirectory(gone).directory()).toThrow(/no longer exists/);
});
