import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { lockDirectory } from '#runtime/storage/directory-lock.ts';
import { DataDirectory } from '../config/data-directory.ts';
import { isAlive, readStartTime } from '../core/process-identity.ts';
import { buildNatsServerCommand } from '../nats/nats-server.ts';
import { findChildren } from './orphans.ts';
import { buildServerCommand } from './server-command.ts';
import { stopCluster } from './stop-cluster.ts';

function createDirectory(): DataDirectory {
  const data = new DataDirectory(mkdtempSync(join(tmpdir(), 'mesozoo-orphans-')));
  onTestFinished(() => rmSync(data.path, { recursive: true }));
  return data;
}

/** Starts an idle process whose command line ends with `args`. */
async function startProcess(args: readonly string[]) {
  const child = spawn('/bin/sh', ['-c', 'echo; read line', ...args]);
  onTestFinished(() => void child.kill('SIGKILL'));
  await once(child.stdout, 'data');
  return { child, identity: { pid: child.pid!, startedAt: readStartTime(child.pid!)! } };
}

it('finds unrecorded children under any path of their directory, and no other process', async () => {
  const [data, other] = [createDirectory(), createDirectory()];
  const commands = [
    [...buildServerCommand('coord'), '--data', data.resolve('coord-2')],
    [...buildServerCommand('master'), '--history', data.resolve('master-1')],
    [...buildServerCommand('agent'), '--name', 'far', '--data', data.resolve('agent-1')],
    buildNatsServerCommand(
      { path: '/bin/nats-server', version: '' },
      data.resolve('nats/nats.conf'),
      1,
    ),
    [...buildServerCommand('agent'), '--data', other.resolve('agent-7')],
    ['backup-tool', '--data', data.resolve('agent-8')],
  ];
  await Promise.all(commands.map(startProcess));
  symlinkSync(data.path, other.resolve('link'));
  const names = findChildren(new DataDirectory(other.resolve('link'))).map(({ name }) => name);
  expect(names.sort()).toEqual(['agent-1', 'coord-2', 'master-1', 'nats']);
});

it('down stops a supervisor that has locked the directory but not yet recorded itself', async () => {
  const data = createDirectory();
  const { child, identity } = await startProcess([]);
  child.once('exit', await lockDirectory(data.path));
  const ignore = () => undefined;
  const progress = () => data.recordProcesses({ supervisor: identity, children: [] });
  await stopCluster(data, { progress, line: ignore, success: ignore, warn: ignore, error: ignore });
  expect(isAlive(identity)).toBe(false);
});
