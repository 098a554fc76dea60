import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { DataDirectory } from '../config/data-directory.ts';
import { buildUpArguments } from './at-boot.ts';
import { renderEnvironment, renderUnit } from './unit.ts';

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

test('the unit keeps the options of up, with absolute paths', () => {
  const rawOptions = {
    atBoot: true,
    detach: true,
    example: true,
    link: true,
    data: 'here',
    coords: '5',
  };
  const more = { portOffset: '100', zooCfg: 'zoo.cfg', dockerSocket: 'off' };
  expect(buildUpArguments(new DataDirectory('here'), { ...rawOptions, ...more })).toEqual([
    ...['up', '--data', resolve('here'), '--no-example', '--no-link', '--port-offset', '100'],
    ...['--zoo-cfg', resolve('zoo.cfg'), '--docker-socket', 'off'],
  ]);
});

test('the environment file keeps mesozoo settings, but not the join token or terminal variables', () => {
  const env = { PATH: '/a/node_modules/.bin:.:/usr/bin', MESOZOO_GPUS: 'a"$b', TERM: 'xterm' };
  expect(renderEnvironment({ ...env, MESOZOO_INVITATION: 'mz1' })).toBe(
    'PATH="/usr/bin"\nMESOZOO_GPUS="a\\"\\$b"\n',
  );
});
