/**
 * The floors of the cases: what the same work costs on this host without a cluster. A request goes
 * through a nats-server of its own to a handler that only parses it and, for a write, syncs it.
 */
import { spawn } from 'node:child_process';
import { closeSync, fdatasyncSync, mkdtempSync, openSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { connect, type Msg, type NatsConnection } from 'nats';
import { ensureNatsServer } from '#supervisor/nats/nats-server.ts';
import { isListening, reservePort } from '#tests/support/nats-server.ts';
import { waitFor } from '../scale/measured-cluster.ts';
import { writeProject } from '../sources/project.ts';
import { runProgram } from '../tasks/contenders/run-command.ts';
import { Inputs, range } from './inputs.ts';
import { readTreeCpuMs } from './meter.ts';

/** What a case does for each of its items. */
export const units = {
  row: 'a record of a listing, in pages of 500',
  write: 'a request that is synced to three files, with 64 in flight',
  'serial write': 'the same, one at a time',
  process: 'a write, and a shell that runs echo',
  'serial process': 'a serial write, and that shell',
  command: 'a serial write, and a start of Node',
  file: 'a source file that cp copies',
  nothing: 'no work that grows with the size',
} as const;
export type Unit = keyof typeof units;

const IN_FLIGHT = 64;
const PAGE_ROWS = 500;
const REPLICAS = 3;
const COPIED_FILES = 1000;

/** Calls `run` for each item, with at most 64 calls pending. */
export async function forEachPipelined<Item, Result>(
  items: readonly Item[],
  run: (item: Item) => Promise<Result>,
  inFlight = IN_FLIGHT,
): Promise<Result[]> {
  const results: Result[] = [];
  const pending = items.entries();
  const work = async () => {
    for (const [index, item] of pending) results[index] = await run(item);
  };
  await Promise.all(range(inFlight).map(work));
  return results;
}

/** Returns the cpu time of each unit, in ms. */
export async function measureUnits(directory: string): Promise<Record<Unit, number>> {
  const record = new Inputs('floor', 0).drawTask('floor');
  const port = await reservePort();
  const { path } = await ensureNatsServer(console.error);
  const server = spawn(path, ['-a', '127.0.0.1', '-p', `${port}`], { stdio: 'ignore' });
  await waitFor('nats-server', () => isListening(port));
  const nats = await connect({ servers: `127.0.0.1:${port}` });
  const files = range(REPLICAS).map((index) => openSync(join(directory, `floor-${index}`), 'w'));
  try {
    serve(nats, files, Array(PAGE_ROWS).fill(record));
    const measure = async (subject: string, count: number, inFlight: number) => {
      const send = async () =>
        (await nats.request(subject, JSON.stringify(record), { timeout: 60_000 })).json();
      await forEachPipelined(range(count / 4), send, inFlight);
      const beforeMs = readTreeCpuMs(process.pid);
      await forEachPipelined(range(count), send, inFlight);
      return (readTreeCpuMs(process.pid) - beforeMs) / count;
    };
    const write = await measure('write', 8000, IN_FLIGHT);
    const serialWrite = await measure('write', 600, 1);
    const repeat = async (count: number, ...argv: string[]) =>
      (await runProgram(['sh', '-c', `seq ${count} | xargs -I@ "$@"`, 'sh', ...argv])).cpuMs /
      count;
    const shell = await repeat(200, 'sh', '-c', 'echo @');
    return {
      row: (await measure('page', 200, 1)) / PAGE_ROWS,
      write,
      'serial write': serialWrite,
      process: write + shell,
      'serial process': serialWrite + shell,
      command: serialWrite + (await repeat(10, process.execPath, '-e', '0')),
      file: await measureCopy(directory),
      nothing: 0,
    };
  } finally {
    for (const file of files) closeSync(file);
    await nats.close();
    server.kill();
  }
}

async function measureCopy(directory: string): Promise<number> {
  const project = mkdtempSync(join(directory, 'project-'));
  writeProject(project, COPIED_FILES);
  return (await runProgram(['cp', '-a', project, `${project}-copy`])).cpuMs / COPIED_FILES;
}

function serve(nats: NatsConnection, files: readonly number[], page: readonly object[]): void {
  const batch: Msg[] = [];
  const commit = () => {
    const lines = batch.map((message) => JSON.stringify(message.json())).join('\n');
    for (const file of files) {
      writeSync(file, lines);
      fdatasyncSync(file);
    }
    for (const message of batch.splice(0)) message.respond('{}');
  };
  nats.subscribe('write', {
    callback: (_, message) => void (batch.push(message) === 1 && setImmediate(commit)),
  });
  nats.subscribe('page', { callback: (_, message) => void message.respond(JSON.stringify(page)) });
}
