/** Tests a command's output on a real file system that is full. Needs root. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { LaunchSpec, ProcessEnd, ProcessIdentity } from '#actors/ports/processes.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import { isGone, readStat } from '../linux/proc.ts';
import { LinuxProcesses } from '../processes/processes.ts';

const FILL = 'cat /dev/zero >"$DISK/filler" 2>/dev/null';
let disk: string;
let processes: LinuxProcesses;

beforeEach(() => {
  disk = mkdtempSync(join(tmpdir(), 'mesozoo-full-'));
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=2m', 'tmpfs', disk]);
  processes = new LinuxProcesses(join(disk, 'sandboxes'), silentLog);
});
afterEach(() => {
  processes.close();
  execFileSync('umount', ['--lazy', disk]);
  rmSync(disk, { recursive: true });
});

async function start(command: string, more: Partial<LaunchSpec> = {}) {
  const env = { PATH: '/usr/bin:/bin', DISK: disk };
  const spec = { sandbox: 'a.1', argv: ['sh', '-c', command], env, ...more };
  const identity = (await new Promise<object>((done) =>
    processes.launch(spec, done),
  )) as ProcessIdentity;
  const ended = new Promise<ProcessEnd>((done) => processes.watch('a.1', identity, done));
  return { identity, ended };
}

const read = () => Buffer.from(processes.readOutput('a.1', 'stdout', 0, 2 ** 20)!.bytes).toString();
const until = (look: () => boolean) => vi.waitUntil(look, { timeout: 20_000 });

it('a success waits until there is space for its output', async () => {
  const { identity, ended } = await start(`${FILL}; echo result`);
  await until(() => isGone(readStat(identity.pid)));
  expect(read()).toBe('');
  rmSync(join(disk, 'filler'));
  expect(await ended).toMatchObject({ exitCode: 0 });
  expect(read()).toBe('result\n');
});

it('a writer is blocked, and loses nothing', async () => {
  const { ended } = await start(`${FILL}; echo 0; touch "$DISK/full"; seq 100000`);
  await until(() => existsSync(join(disk, 'full')));
  rmSync(join(disk, 'filler'));
  expect(await ended).toMatchObject({ exitCode: 0 });
  expect(read().trimEnd().split('\n').map(Number)).toEqual([...Array(100_001).keys()]);
});

it('a blocked writer can be killed, and its end names the loss', async () => {
  const { identity, ended } = await start(`${FILL}; echo 0; touch "$DISK/full"; yes`);
  await until(() => existsSync(join(disk, 'full')));
  processes.signal(identity, 'SIGKILL');
  const limitation = { message: expect.stringContaining('the disk or quota was full') };
  expect(await ended).toMatchObject({ signal: 'SIGKILL', limitation });
});

it('a log drops what does not fit, and goes on', async () => {
  const wait = 'touch "$DISK/full"; until [ -e "$DISK/go" ]; do sleep 0.02; done';
  const { ended } = await start(`${FILL}; seq 1000000; ${wait}; echo last`, { isOutputLog: true });
  await until(() => existsSync(join(disk, 'full')));
  rmSync(join(disk, 'filler'));
  writeFileSync(join(disk, 'go'), '');
  expect(await ended).toMatchObject({ exitCode: 0 });
  expect(read()).toMatch(/last\n$/);
});
