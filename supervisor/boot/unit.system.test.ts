import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { isUnitOf, parseArguments, renderEnvironment, renderUnit } from './unit.ts';

const odd = '/srv/50% of "$HOME"';
const spec = {
  name: 'mesozoo-2.service',
  data: odd,
  environmentFile: `${odd}/env`,
  command: ['/bin/true', '--data', odd],
} as const;

test.each(['system', 'user'] as const)('systemd-analyze accepts a %s unit', (scope) => {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-unit-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const [file, text] = [join(directory, 'mesozoo.service'), renderUnit({ ...spec, scope })];
  writeFileSync(file, text);
  const { status, stderr } = spawnSync('systemd-analyze', [`--${scope}`, 'verify', file], {
    encoding: 'utf8',
    env: { ...process.env, XDG_RUNTIME_DIR: directory },
  });
  // The output may also mention the host's other units.
  expect(stderr).not.toContain('mesozoo');
  expect(status).toBe(0);
  // A user's manager does not have these targets.
  expect(/^After=.* remote-fs.target nss-user-lookup.target$/m.test(text)).toBe(scope === 'system');
  expect(text.split('\n')).toEqual(
    expect.arrayContaining([
      'ExecStart=/bin/true --data "/srv/50%% of \\"$$HOME\\""',
      'KillMode=process',
      'KillSignal=SIGQUIT',
      'Delegate=yes',
      'Slice=mesozoo_2.slice',
    ]),
  );
});

test('an argument cannot inject a line into the unit', () => {
  const command = ['/bin/true', 'a\nUser=root'] as const;
  expect(() => renderUnit({ ...spec, scope: 'user', command })).toThrow('control character');
});

test('the arguments of a unit can be read back', () => {
  const args = ['up', '--data', '/a "b"', '--attributes', 'a:100%;b:$$c'];
  const text = renderUnit({ ...spec, scope: 'system', command: ['/my programs/mesozoo', ...args] });
  expect(parseArguments(text)).toEqual(args);
});

test('a user unit belongs to one host', () => {
  const text = renderUnit({ ...spec, scope: 'user' });
  expect(isUnitOf(spec.data, text)).toBe(true);
  expect(isUnitOf(spec.data, text.replace('ConditionHost=', '$&another-'))).toBe(false);
});

test("the environment file keeps the place of Docker's logins", () => {
  expect(renderEnvironment({ DOCKER_CONFIG: '/etc/logins' })).toBe('DOCKER_CONFIG="/etc/logins"\n');
});

test('the environment file keeps mesozoo settings, but not the join token or terminal variables', () => {
  const env = { PATH: '/a/node_modules/.bin:.:/usr/bin', MESOZOO_GPUS: 'a"$b', TERM: 'xterm' };
  expect(renderEnvironment({ ...env, MESOZOO_INVITATION: 'mz1' })).toBe(
    'PATH="/usr/bin"\nMESOZOO_GPUS="a\\"\\$b"\n',
  );
});

test("a new environment file keeps mesozoo's earlier variables, unless they are set again", () => {
  const lines = 'a "quote"\nMESOZOO_INSIDE=1';
  const earlier = renderEnvironment({ TZ: 'UTC', MESOZOO_CPUS: '2', MESOZOO_ATTRIBUTES: lines });
  expect(renderEnvironment({ MESOZOO_CPUS: '4' }, `${earlier}MESOZOO_HISTORY_DAYS=3650`)).toBe(
    renderEnvironment({ MESOZOO_CPUS: '4', MESOZOO_ATTRIBUTES: lines }) +
      'MESOZOO_HISTORY_DAYS=3650\n',
  );
});

test.each(['1,3', ''])(
  'CUDA_VISIBLE_DEVICES=%j is saved, and outlasts a later --at-boot',
  (value) => {
    const saved = renderEnvironment({ CUDA_VISIBLE_DEVICES: value });
    expect(saved).toBe(`CUDA_VISIBLE_DEVICES="${value}"\n`);
    expect(renderEnvironment({}, saved)).toBe(saved);
  },
);
