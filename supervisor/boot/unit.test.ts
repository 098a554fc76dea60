import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { installPackages } from '../../tests/support/packages.ts';
import { DataDirectory } from '../config/data-directory.ts';
import { which } from '../nats/nats-server.ts';
import { upArguments } from './at-boot.ts';
import { environmentText, unitText } from './unit.ts';

const odd = '/srv/50% of "$HOME"';
const spec = {
  data: odd,
  environmentFile: `${odd}/env`,
  command: ['/bin/true', '--data', odd],
} as const;

test.each(['system', 'user'] as const)('systemd finds no fault with a %s unit', async (scope) => {
  const isThere = () => which('systemd-analyze') !== undefined;
  expect(isThere() || (await installPackages(['systemd'], isThere, console.log))).toBe(true);
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-unit-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const [file, text] = [join(directory, 'mesozoo.service'), unitText({ ...spec, scope })];
  writeFileSync(file, text);
  const { status, stderr } = spawnSync('systemd-analyze', [`--${scope}`, 'verify', file], {
    encoding: 'utf8',
    env: { ...process.env, XDG_RUNTIME_DIR: directory },
  });
  // It also tells of the machine's other units.
  expect(stderr).not.toContain('mesozoo');
  expect(status).toBe(0);
  expect(text.split('\n')).toEqual(
    expect.arrayContaining([
      'ExecStart=/bin/true --data "/srv/50%% of \\"$$HOME\\""',
      'KillMode=process',
      'KillSignal=SIGQUIT',
      'Delegate=yes',
    ]),
  );
});

test('no argument adds a line to the unit', () => {
  const command = ['/bin/true', 'a\nUser=root'] as const;
  expect(() => unitText({ ...spec, scope: 'user', command })).toThrow('control character');
});

test('the unit starts with the options that were given, from any directory', () => {
  const given = {
    atBoot: true,
    detach: true,
    example: true,
    link: true,
    data: 'here',
    coords: '5',
  };
  const more = { portOffset: '100', zooCfg: 'zoo.cfg', dockerSocket: 'off' };
  expect(upArguments(new DataDirectory('here'), { ...given, ...more })).toEqual([
    ...['up', '--data', resolve('here'), '--no-example', '--no-link', '--port-offset', '100'],
    ...['--zoo-cfg', resolve('zoo.cfg'), '--docker-socket', 'off'],
  ]);
});

test("the environment keeps our settings, and neither an invitation nor the terminal's", () => {
  const env = { PATH: '/a/node_modules/.bin:.:/usr/bin', MESOZOO_GPUS: 'a"$b', TERM: 'xterm' };
  expect(environmentText({ ...env, MESOZOO_INVITATION: 'mz1' })).toBe(
    'PATH="/usr/bin"\nMESOZOO_GPUS="a\\"\\$b"\n',
  );
});
