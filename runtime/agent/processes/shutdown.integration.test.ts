/**
 * Tests what a wrapper records about its host, with a script in place of systemctl.
 * tests/guest/shutdown.guest.test.ts has the real one.
 */
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test, vi } from 'vitest';
import type { LaunchFailure, ProcessEnd, ProcessIdentity } from '#actors/ports/processes.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import { isHostStopping } from '../../basics/host-state.ts';
import { parseStarted } from '../sandbox/runs.ts';
import { LinuxProcesses } from './processes.ts';

const root = mkdtempSync(join(tmpdir(), 'mesozoo-shutdown-'));
vi.stubEnv('PATH', `${root}:${process.env.PATH}`);
const processes = new LinuxProcesses(join(root, 'sandboxes'), silentLog);
let count = 0;
afterAll(() => {
  processes.close();
  rmSync(root, { recursive: true, force: true, maxRetries: 5 });
});

function setState(state: string): void {
  writeFileSync(join(root, 'systemctl'), `#!/bin/sh\necho ${state}\n`, { mode: 0o755 });
}

function watch(sandbox: string, identity: ProcessIdentity): Promise<ProcessEnd> {
  return new Promise((ended) => processes.watch(sandbox, identity, ended));
}

async function run(script: string, more = {}): Promise<ProcessEnd | LaunchFailure> {
  const sandbox = `task.${++count}`;
  const spec = { sandbox, argv: ['/bin/sh', '-c', script], env: { PATH: '/bin' }, ...more };
  const launched = await new Promise<ProcessIdentity | LaunchFailure>((done) =>
    processes.launch(spec, done),
  );
  return 'failure' in launched ? launched : watch(sandbox, launched);
}

test.each([
  ['kill $$', {}],
  ['exit 3', {}],
  ['sleep 0.55', {}],
  ['kill $PPID', {}],
  ['exit 3', { input: 'stream' }],
  ['true', { directory: '/nowhere' }],
])('%j with %j is marked only while the host shuts down', async (script, more) => {
  setState('degraded');
  expect(isHostStopping()).toBe(false);
  expect((await run(script, more)).duringShutdown).toBeUndefined();
  setState('stopping');
  expect(isHostStopping()).toBe(true);
  expect((await run(script, more)).duringShutdown).toBe(true);
});

test('systemd is not asked about a command that the agent is stopping', async () => {
  setState('stopping');
  const sandbox = `task.${++count}`;
  const spec = { sandbox, argv: ['/bin/sleep', '600'], env: {} };
  const identity = await new Promise((done) => processes.launch(spec, done));
  const ended = watch(sandbox, identity as ProcessIdentity);
  processes.signal(identity as ProcessIdentity, 'SIGTERM');
  const end = await ended;
  expect(end).toMatchObject({ signal: 'SIGTERM' });
  expect(end.duringShutdown).toBeUndefined();
});

test.each([
  ['0 1 1 clean stopping', true],
  ['143 1 1 clean up', undefined],
  ['143 1 1 clean', true],
  ['1 1 1 clean', undefined],
  [undefined, true],
])('the record %j of an earlier boot means a shutdown: %s', async (record, duringShutdown) => {
  const sandbox = `task.${++count}`;
  const run = join(root, 'sandboxes', sandbox, 'run.1');
  const started = `${count + 1} 1 1 earlier`;
  mkdirSync(run, { recursive: true });
  symlinkSync(started, join(run, 'started'));
  if (record !== undefined) symlinkSync(record, join(run, 'exit'));
  const end = await watch(sandbox, parseStarted(run, started).identity);
  expect(end.duringShutdown).toBe(duringShutdown);
});
