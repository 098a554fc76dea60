/** The proxy's view of real clients and servers. It runs in this process, with a clock that jumps. */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { controlClock, startProxy } from '#runtime/proxy/testing/fixture.ts';
import { findPostgresDirectory } from '../../prerequisites/debian.ts';
import { isListening, reservePort } from '../../support/nats-server.ts';

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 });

const PATIENT = { timeout: 60_000 };
/** Runs each line of stdin as a statement, and prints its first value or `lost`. */
const SQL_CLIENT = `
import psycopg2, sys
connection = psycopg2.connect(host="127.0.0.1", port=sys.argv[1], user="postgres", sslmode="disable")
connection.autocommit = True
cursor = connection.cursor()
for line in sys.stdin:
    try:
        cursor.execute(line)
        print(cursor.fetchone()[0], flush=True)
    except psycopg2.Error:
        print("lost", flush=True)
`;

const run = promisify(execFile);
const directory = mkdtempSync(join(tmpdir(), 'mesozoo-draining-'));
/** PostgreSQL refuses root. */
const asServer = { cwd: directory, ...(process.getuid!() === 0 && { uid: 65_534, gid: 65_534 }) };
const expecting = { expectsInstance: true };

beforeAll(async () => {
  chmodSync(directory, 0o777);
  await run(`${findPostgresDirectory()}/initdb`, ['-N', '-U', 'postgres', 'data'], asServer);
});
afterAll(() => rmSync(directory, { recursive: true }));

const readPidFile = () => readFileSync(join(directory, 'data/postmaster.pid'), 'utf8');

function endWithTest(child: ChildProcess, signal: NodeJS.Signals): Promise<unknown> {
  const exited = once(child, 'exit');
  onTestFinished(async () => void (child.kill(signal) && (await exited)));
  return exited;
}

async function startPostgres() {
  const port = await reservePort();
  const args = ['-D', 'data', '-p', `${port}`, '-k', '', '-F'];
  const server = spawn(`${findPostgresDirectory()}/postgres`, args, {
    ...asServer,
    stdio: 'ignore',
  });
  const exited = endWithTest(server, 'SIGINT');
  await expect.poll(() => isListening(port), PATIENT).toBe(true);
  await expect.poll(readPidFile, PATIENT).toContain('ready');
  return { port, server, exited };
}

function openSession(port: number) {
  const client = spawn('/usr/bin/python3', ['-c', SQL_CLIENT, `${port}`]);
  void endWithTest(client, 'SIGKILL');
  const lines = createInterface(client.stdout)[Symbol.asyncIterator]();
  return async (statement: string) => {
    client.stdin.write(`${statement}\n`);
    return (await lines.next()).value as string | undefined;
  };
}

test('a query completes, and an idle pool does not keep PostgreSQL from stopping', async () => {
  const [{ port, server, exited }, skip] = [await startPostgres(), controlClock()];
  const proxy = await startProxy('tcp', port);
  const [idle, slow] = [openSession(proxy.port), openSession(proxy.port)];
  await idle('SELECT pg_advisory_lock(1)');
  const result = slow('SELECT 7 FROM pg_advisory_lock(1)');
  const countBlocked = () => idle('SELECT count(*) FROM pg_locks WHERE NOT granted');
  await expect.poll(countBlocked, PATIENT).toBe('1');
  skip(20_000);
  await proxy.retire();
  expect(proxy.countAwaited()).toBe(1);
  // The pool stays usable while the only instance finishes a query.
  expect(await idle('SELECT 1')).toBe('1');
  void idle('SELECT pg_advisory_unlock(1)');
  expect(await result).toBe('7');
  await expect.poll(proxy.listDraining, PATIENT).toEqual([]);
  server.kill('SIGTERM');
  await proxy.route();
  await exited;
  expect(await idle('SELECT 1')).toBe('lost');
});

test('a client that PostgreSQL turns away while it stops is held for the next instance', async () => {
  const first = await startPostgres();
  const proxy = await startProxy('tcp');
  await proxy.update([first.port], expecting);
  expect(await openSession(proxy.port)('SELECT 1')).toBe('1');
  // It answers "the database system is shutting down" until its last client has left.
  first.server.kill('SIGTERM');
  await expect.poll(readPidFile, PATIENT).toContain('stopping');
  const result = openSession(proxy.port)('SELECT 2');
  await expect.poll(proxy.getMetrics, PATIENT).toMatchObject({ held: 1 });
  await proxy.update([], expecting);
  await first.exited;
  await proxy.update([(await startPostgres()).port], expecting);
  expect(await result).toBe('2');
});
