/** Tests a command's launch context: directory, environment, payload files and account. */

import {
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { withPrelude } from '#actors/agent/launch/prelude.ts';
import type { LaunchSpec, ProcessIdentity } from '#actors/ports/processes.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import { LinuxProcesses } from './processes.ts';

const isRoot = process.getuid?.() === 0;
const odd = { 'spring.profiles.active': 'a b', '-x': "it's", 'BASH_FUNC_f%%': '() { echo; }' };
let root: string;
let directory: string;
let processes: LinuxProcesses;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'mesozoo-place-'));
  chmodSync(root, 0o755);
  directory = join(root, "the caller's $HOME");
  mkdirSync(directory, { mode: 0o777 });
  processes = new LinuxProcesses(join(root, 'sandboxes'), silentLog);
});
afterEach(() => {
  processes.close();
  rmSync(root, { recursive: true, force: true, maxRetries: 5 });
});

async function run(command: string, more: Partial<LaunchSpec> = {}): Promise<string> {
  const spec = { sandbox: 'a.1', argv: ['/bin/sh', '-c', command], env: { PATH: '/bin' }, ...more };
  const started = await new Promise<ProcessIdentity | { failure: string }>((done) =>
    processes.launch(spec, done),
  );
  if ('failure' in started) return started.failure;
  await new Promise((done) => processes.watch('a.1', started, done));
  const read = (stream: 'stdout' | 'stderr') =>
    new TextDecoder().decode(processes.readOutput('a.1', stream, 0, 65_536)?.bytes);
  return read('stdout') + read('stderr');
}

describe.each([
  ['the agent’s own account', undefined],
  ...(isRoot ? [['another account', 'nobody'] as const] : []),
] as const)('as %s', (_, user) => {
  const as = user === undefined ? {} : { user };

  it('starts in its directory, under the path as given, and writes its output to its sandbox', async () => {
    const link = join(root, 'link');
    symlinkSync(directory, link);
    expect(
      await run('pwd; /bin/pwd; echo $PWD; umask', { ...as, directory: link, umask: '027' }),
    ).toBe(`${link}\n${directory}\n${link}\n0027\n`);
    expect(readdirSync(directory)).toEqual([]);
  });

  it('has variables of any name', async () => {
    const env = { PATH: '/usr/bin:/bin', A: '1', ...odd };
    const argv = ['/usr/bin/env', '-0'];
    const variables = (await run('', { ...as, argv, env })).split('\0');
    for (const [name, value] of Object.entries(env))
      expect(variables).toContain(`${name}=${value}`);
  });

  it('keeps its variables after a prelude, and never passes one as an argument', async () => {
    const spec = withPrelude({ sandbox: 'a.1', argv: ['/usr/bin/env', '-0'], env: odd }, [':']);
    expect(spec.argv.join()).not.toMatch(/spring|echo/);
    const output = await run('', { ...as, ...spec });
    for (const [name, value] of Object.entries(odd))
      expect(output.split('\0')).toContain(`${name}=${value}`);
    expect(output).not.toContain('CARRIED');
  });

  it('finds its payload files', async () => {
    const files = [
      { path: 'in/a.txt', bytes: Buffer.from('apples\n'), executable: false },
      {
        path: 'run.sh',
        bytes: Buffer.from('#!/bin/sh\ncat in/a.txt >in/b; cat in/b'),
        executable: true,
      },
    ];
    expect(await run('./run.sh', { ...as, files })).toBe('apples\n');
  });

  it('its variables do not appear in the arguments of its parent processes', async () => {
    const env = { PATH: '/usr/bin:/bin', ...odd, SECRET: 'hunter2' };
    const seen = await run('tr "\\0" " " </proc/$(cut -d" " -f4 /proc/$$/stat)/cmdline', {
      ...as,
      env,
    });
    expect(seen).toMatch(/mesozoo-wrapper/);
    expect(seen).not.toMatch(/hunter2|spring/);
  });
});

it('a missing directory is reported, and nothing is started', async () => {
  expect(await run('echo no', { directory: join(root, 'gone') })).toBe(
    `the directory ${root}/gone does not exist or is not accessible`,
  );
  expect(processes.listSandboxes()).toEqual([]);
});

it('a launch and a probe agree on a missing directory and a bare mount point', async () => {
  writeFileSync(join(root, 'sandboxes/.mounts'), `${directory}\n`);
  for (const [path, cause] of [
    [directory, 'is not mounted'],
    [join(root, 'gone'), 'is missing'],
  ] as const) {
    const prerequisite = { kind: 'directory', path } as const;
    await expect
      .poll(() => new Promise((done) => processes.probeDirectory(prerequisite, done)))
      .toMatchObject({ obstacle: { message: expect.stringContaining(cause) } });
    expect(await run('echo no', { prerequisites: [prerequisite] })).toContain(cause);
  }
});

it('a directory is identified by its marker file, and has the same fingerprint under every path', async () => {
  const look = (path: string, markerFile?: string) =>
    new Promise<string | undefined>((done) =>
      processes.probeDirectory({ kind: 'directory', path, markerFile }, ({ fingerprint }) =>
        done(fingerprint),
      ),
    );
  const markerFile = `.mesozoo-${'a'.repeat(32)}`;
  expect(await look(directory, markerFile)).toBeUndefined();
  writeFileSync(join(directory, markerFile), '');
  const fingerprint = await look(directory, markerFile);
  const { ino, ctimeNs, mtimeNs } = statSync(directory, { bigint: true });
  expect(fingerprint).toBe(`${ino}:${ctimeNs}:${mtimeNs}`);
  expect(await look(directory)).toBe(fingerprint);
  expect(await look(join(directory, markerFile))).toBeUndefined();
  expect(await look(join(root, 'gone'))).toBeUndefined();
  expect(readFileSync(join(directory, markerFile), 'utf8')).toBe('');
});

it.runIf(isRoot)(
  'follows no link in a sandbox that an earlier launch gave to the user',
  async () => {
    const [work, foreign] = [join(root, 'sandboxes/a.1/work'), join(root, 'foreign')];
    mkdirSync(work, { recursive: true });
    chownSync(work, 65534, 65534);
    writeFileSync(foreign, '');
    symlinkSync(foreign, join(work, 'stdout'));
    const output = await run('echo own', { user: 'nobody' });
    expect(statSync(foreign)).toMatchObject({ uid: 0, size: 0 });
    expect(output).toBe('own\n');
  },
);
