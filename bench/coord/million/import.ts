/**
 * `npm run bench -- import`: fills a standalone ZooKeeper with a million znodes. Then compares its
 * start from those files with `zk import` plus `up` for one coord, each until the first read.
 */
import { execFile } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { requirePrerequisites } from '#tests/prerequisites/install.ts';
import { reservePortOffset } from '#tests/support/nats-server.ts';
import { ensureNewestZooKeeper } from '#tests/zookeeper/support/maven.ts';
import { startZooKeeper } from '#tests/zookeeper/support/zookeeper-server.ts';
import { readOptions } from '../../options.ts';
import { printFigures } from '../../report.ts';
import { sendCommand } from '../contenders/four-letter-words.ts';
import { openConnection } from '../load/connection.ts';
import { getTemplate } from '../load/frames.ts';
import { residentBytes, withDescendants } from '../process-tree.ts';
import { fill, KNOWN_PATH, ZNODES_MIN } from './fill.ts';

const values = readOptions({
  znodes: { type: 'string', default: '1000000' },
  rounds: { type: 'string', default: '3' },
  json: { type: 'boolean', default: false },
});
const [znodes, rounds] = [Number(values.znodes), Number(values.rounds)];
if (!(znodes >= ZNODES_MIN && rounds >= 1))
  throw new Error(`--znodes must be at least ${ZNODES_MIN}, and --rounds at least 1`);

const POLL_MS = 25;
/** A starting ZooKeeper may accept a connection and never answer it. */
const HANDSHAKE_TIMEOUT_MS = 250;
const START_TIMEOUT_SECONDS = 300;
/** Lets ZooKeeper finish a snapshot, which both sides would otherwise have to skip. */
const SETTLE_MS = 10_000;
const MESOZOO = resolve(import.meta.dirname, '../../../cli/mesozoo');

await requirePrerequisites('Maven');
const classPath = await ensureNewestZooKeeper();
const root = mkdtempSync(join(tmpdir(), 'bench-import-'));
const [source, work] = [join(root, 'source'), join(root, 'work')];
const portOffset = await reservePortOffset(1, [4222, 5050]);
const server = { host: '127.0.0.1', port: 2181 + portOffset };
const run = promisify(execFile);
const mesozoo = (...args: string[]) =>
  run(MESOZOO, [...args, '--data', work], { env: { ...process.env, XDG_CONFIG_HOME: root } });
const up = () =>
  mesozoo(
    ...`up --detach --no-example --no-link --masters 1 --agents 0 --port-offset ${portOffset}`.split(
      ' ',
    ),
  );
const startPeer = (dataDir: string) =>
  startZooKeeper('plain', { classPath, dataDir, port: server.port, jvmFlags: [] });
const secondsSince = (startMs: number) => (performance.now() - startMs) / 1000;
const readMiB = (...pids: number[]) => residentBytes(pids) / 2 ** 20;

try {
  const filled = await startPeer(source);
  await fill([server], znodes)
    .then(() => pause(SETTLE_MS))
    .finally(filled.stop);
  // A clone builds its bundles at the first start.
  await up().finally(() => mesozoo('down'));
  const theirs: Awaited<ReturnType<typeof measureZooKeeper>>[] = [];
  const ours: Awaited<ReturnType<typeof measureOurs>>[] = [];
  for (let round = 0; round < rounds; round++) {
    theirs.push(await measureZooKeeper());
    ours.push(await measureOurs());
  }
  const rows = [
    ['import and start, until the first read', 'seconds', 's'],
    ['the import alone', 'importSeconds', 's'],
    ['memory of the import, at its peak', 'importMiB', 'MiB'],
    ['memory of the coord', 'coordMiB', 'MiB'],
    ['memory with NATS, master and supervisor', 'totalMiB', 'MiB'],
  ] as const;
  const figures = rows.map(([what, key, unit]) => ({
    what,
    unit,
    values: ours.map((round) => round[key]),
    peers: { ZooKeeper: theirs.map((round) => (unit === 's' ? round.seconds : round.totalMiB)) },
  }));
  printFigures(figures, values.json);
} finally {
  rmSync(root, { recursive: true, force: true });
}
process.exit(0);

async function measureZooKeeper() {
  rmSync(work, { recursive: true });
  cpSync(source, work, { recursive: true });
  await run('sync', ['-f', root]);
  const serving = waitForRead(performance.now());
  const { pid, stop } = await startPeer(work);
  return serving.then((seconds) => ({ seconds, totalMiB: readMiB(pid) })).finally(stop);
}

async function measureOurs() {
  rmSync(work, { recursive: true });
  await run('sync', ['-f', root]);
  const startMs = performance.now();
  const importing = mesozoo('zk', 'import', source, '--coords', '1');
  let importMiB = 0;
  const sampler = setInterval(() => {
    try {
      importMiB = Math.max(importMiB, readMiB(importing.child.pid!));
    } catch {
      // It has just exited.
    }
  }, POLL_MS);
  await importing.finally(() => clearInterval(sampler));
  const importSeconds = secondsSince(startMs);
  try {
    const [seconds] = await Promise.all([waitForRead(startMs), up()]);
    const { supervisor, children } = new DataDirectory(work).readProcesses();
    const coordMiB = readMiB(children.find(({ name }) => name === 'coord-1')!.pid);
    const totalMiB = readMiB(...withDescendants([supervisor!.pid]));
    return { seconds, importSeconds, importMiB, coordMiB, totalMiB };
  } finally {
    await mesozoo('down');
  }
}

/** Resolves with the seconds since `startMs`. Rejects if the server lacks znodes. */
async function waitForRead(startMs: number): Promise<number> {
  for (; secondsSince(startMs) < START_TIMEOUT_SECONDS; await pause(POLL_MS)) {
    const connection = await openConnection(server, HANDSHAKE_TIMEOUT_MS).catch(() => undefined);
    if (connection === undefined) continue;
    const error = await connection.request(getTemplate(KNOWN_PATH));
    const seconds = secondsSince(startMs);
    connection.close();
    const report = await sendCommand(server, 'srvr');
    // A coord answers reads slightly before it reports that it serves.
    if (report.includes('not currently serving')) continue;
    const count = Number(/Node count: (\d+)/.exec(report)?.[1]);
    if (error === 0 && count >= znodes) return seconds;
    throw new Error(`the read returned ${error}, and srvr ${JSON.stringify(report)}`);
  }
  throw new Error('the server did not start');
}
