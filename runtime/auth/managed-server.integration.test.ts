import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { findManagedServer } from './managed-server.ts';

/** No server listens on it; it only marks the command line. */
const PORT = 100_000 + process.pid;

test('a supervisor is found also in the middle of its execve', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-managed-server-'));
  symlinkSync('/bin/sh', join(directory, 'nats-server'));
  writeFileSync(join(directory, 'run-cli.cjs'), 'exec sh "$0" up\n');
  const server = `./nats-server -c 'kill -STOP $$' /nats/nats.conf -p ${PORT}`;
  const supervisor = spawn('sh', ['-c', `${server} & exec sh ./run-cli.cjs up`], {
    cwd: directory,
    detached: true,
    stdio: 'ignore',
  });
  onTestFinished(() => {
    process.kill(-supervisor.pid!, 'SIGKILL');
    rmSync(directory, { recursive: true });
  });
  const hasSupervisor = () => findManagedServer(PORT)?.hasSupervisor;
  await expect.poll(hasSupervisor).toBe(true);
  expect(new Set(Array.from({ length: 100 }, hasSupervisor))).toEqual(new Set([true]));
});
