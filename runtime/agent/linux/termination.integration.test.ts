/** Sends a stop signal to real process trees, and reads who got it from their output. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test, vi } from 'vitest';
import type { ProcessIdentity } from '#actors/ports/processes.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import type { TaskSignal } from '#protocol/tasks/spec/signals.ts';
import { ContainerProcesses } from '../containers/container-processes.ts';
import { SERVER_PROGRAM, stopCases } from './testing/stop-cases.ts';

const root = mkdtempSync(join(tmpdir(), 'mesozoo-termination-'));
const processes = new ContainerProcesses(join(root, 'sandboxes'), silentLog, undefined, {
  dockerSocket: 'off',
});
const server = join(root, 'server.pl');
writeFileSync(server, SERVER_PROGRAM);
const launched: ProcessIdentity[] = [];
let count = 0;
afterAll(() => {
  for (const identity of launched) processes.signal(identity, 'SIGKILL');
  processes.close();
  rmSync(root, { recursive: true, force: true, maxRetries: 5 });
});

/** Returns the output after `ready`. A process that the signal misses makes the test time out. */
async function stop(script: string, signal: TaskSignal | undefined): Promise<string[]> {
  const sandbox = `task.${++count}`;
  const env = { PATH: '/usr/bin:/bin', SERVER: `perl ${server}` };
  const identity = (await new Promise<object>((done) =>
    processes.launch({ sandbox, argv: ['/bin/sh', '-c', script], env }, done),
  )) as ProcessIdentity;
  launched.push(identity);
  const read = () =>
    new TextDecoder().decode(processes.readOutput(sandbox, 'stdout', 0, 1000)?.bytes);
  const ended = new Promise((done) => processes.watch(sandbox, identity, done));
  await vi.waitFor(() => expect(read()).toContain('ready'), { timeout: 20_000 });
  processes.terminate(identity, signal);
  processes.terminate(identity, signal);
  await ended;
  return read().trim().split('\n').slice(1);
}

test.concurrent.each(stopCases)('$name', async ({ script, signal, output }) => {
  expect(await stop(script, signal)).toEqual(output);
});
