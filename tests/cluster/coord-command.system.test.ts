/** `mesozoo coord` changes the membership of a cluster that `mesozoo up` is running. */
import { execFile, spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { findOrphans, stopOrphans } from '#supervisor/children/orphans.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import type { CoordStatus } from '#supervisor/coords/members.ts';
import { isAlive, signalProcess } from '#supervisor/core/process-identity.ts';
import { reservePortOffset } from '../support/nats-server.ts';
import { pause } from './harness.ts';

const entry = fileURLToPath(new URL('../../cli/launcher/mesozoo.mjs', import.meta.url));
const TIMEOUT_MS = 180_000;

interface CommandResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

let directory: string;
let portOffset: number;
let data: DataDirectory;

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-coord-'));
  portOffset = await reservePortOffset(7, [4222, 5050, 5150]);
  data = new DataDirectory(directory);
});
afterEach(async () => {
  const { supervisor } = data.readProcesses();
  if (supervisor !== undefined) signalProcess(supervisor, 'SIGKILL');
  await stopOrphans(findOrphans(data.readProcesses()), 'requeueTasks');
  rmSync(directory, { recursive: true, force: true });
});

function mesozoo(...args: string[]): Promise<CommandResult> {
  return new Promise((resolve) => {
    const child = execFile(process.execPath, [entry, ...args], (_error, stdout, stderr) =>
      resolve({ code: child.exitCode ?? -1, stdout, stderr }),
    );
  });
}
const coord = (...args: string[]) => mesozoo('coord', ...args, '--data', directory);
const zk = (...args: string[]) =>
  mesozoo('zk', '--nats', `nats://127.0.0.1:${4222 + portOffset}`, ...args);

async function up(...args: string[]): Promise<void> {
  const started = await mesozoo(
    ...['up', '--no-example', '--detach', '--masters', '1', '--agents', '0'],
    ...['--data', directory, '--port-offset', String(portOffset), ...args],
  );
  expect(started, started.stdout).toMatchObject({ code: 0 });
}
async function listCoords(): Promise<CoordStatus[]> {
  return JSON.parse((await coord('--json')).stdout) as CoordStatus[];
}
/** Waits until one coord leads and all others follow. */
async function waitUntilSettled(): Promise<readonly CoordStatus[]> {
  for (;;) {
    const statuses = await listCoords();
    const roles = statuses.map(({ role }) => role);
    if (roles.filter((role) => role !== 'following').join() === 'leading') return statuses;
    await pause(100);
  }
}
const getNumbers = (statuses: readonly CoordStatus[]) => statuses.map(({ number }) => number);
const listRunningCoords = () =>
  data
    .readProcesses()
    .children.filter((child) => child.name.startsWith('coord-') && isAlive(child))
    .map(({ name }) => Number(name.slice('coord-'.length)))
    .sort((one, other) => one - other);

it(
  'adds a coord, removes the leader, and keeps data and membership across a restart',
  async () => {
    await up();
    expect(await coord('add')).toMatchObject({
      code: 0,
      stdout: 'coord 4 has joined; members: 1, 2, 3, 4\n',
    });
    expect(listRunningCoords()).toEqual([1, 2, 3, 4]);
    expect(await zk('create', '/kept', 'what was written')).toMatchObject({ code: 0 });
    const leader = (await waitUntilSettled()).find(({ role }) => role === 'leading')!.number;
    const remaining = [1, 2, 3, 4].filter((number) => number !== leader);
    expect(await coord('remove', String(leader))).toMatchObject({
      code: 0,
      stdout: `coord ${leader} has left; members: ${remaining.join(', ')}\n`,
    });
    expect(listRunningCoords()).toEqual(remaining);
    expect(await zk('get', '/kept')).toMatchObject({ code: 0, stdout: 'what was written' });

    expect(await coord('remove', '9')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('no coord 9') as string,
    });
    expect(await coord('remove', 'one')).toMatchObject({ code: 2 });

    expect(await mesozoo('down', '--data', directory)).toMatchObject({ code: 0 });
    expect(listRunningCoords()).toEqual([]);
    expect(await coord('add')).toMatchObject({ code: 3 });
    await up();
    expect(listRunningCoords()).toEqual(remaining);
    expect(getNumbers(await waitUntilSettled())).toEqual(remaining);
    expect(await zk('get', '/kept')).toMatchObject({ code: 0, stdout: 'what was written' });
    expect(await coord('add')).toMatchObject({
      stdout: `coord 5 has joined; members: ${[...remaining, 5].join(', ')}\n`,
    });
  },
  TIMEOUT_MS,
);

it(
  'resumes a membership change after the supervisor and the command were killed with -9',
  async () => {
    await up();
    const adding = spawn(process.execPath, [entry, 'coord', 'add', '--data', directory], {
      stdio: 'ignore',
    });
    while (data.readCoords().joining === undefined) await pause(1);
    signalProcess(data.readProcesses().supervisor!, 'SIGKILL');
    const closed = new Promise((resolve) => adding.once('close', resolve));
    adding.kill('SIGKILL');
    await closed;
    // Simulate a kill between the start of a child and its entry in processes.json.
    const record = data.readProcesses();
    const children = record.children.filter(({ name }) => name !== 'coord-3');
    data.write('processes.json', { ...record, children });
    await up();
    expect(listRunningCoords()).toEqual([1, 2, 3, 4]);
    expect(await coord('add')).toMatchObject({
      stdout: 'coord 4 has joined; members: 1, 2, 3, 4\n',
    });
    expect(data.readCoords()).toEqual({ present: [1, 2, 3, 4], lastNumber: 4 });
    expect(getNumbers(await waitUntilSettled())).toEqual([1, 2, 3, 4]);
  },
  TIMEOUT_MS,
);
