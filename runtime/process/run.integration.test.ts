/** Tests server processes from the outside: their exit codes and last log line. */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { startNatsServer, type TestNatsServer, testSecrets } from '#tests/support/nats-server.ts';
import { lockDirectory } from '../storage/directory-lock.ts';
import { getProgramArgs } from './programs.ts';

let directory: string;
const children: ChildProcess[] = [];
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-run-'));
});
afterEach(() => {
  for (const child of children.splice(0)) child.kill('SIGKILL');
  rmSync(directory, { recursive: true, force: true });
});

function start(kind: 'coord' | 'master' | 'agent', args: readonly string[], secret = 's_wrong') {
  const child = spawn(process.execPath, [...getProgramArgs(kind), ...args], {
    stdio: ['ignore', 'ignore', 'pipe'],
    env: {
      ...process.env,
      [`MESOZOO_${kind.toUpperCase()}_SECRET`]: secret,
      MESOZOO_SYSTEM_SECRET: 's_system',
    },
  });
  children.push(child);
  let log = '';
  child.stderr?.on('data', (data: Buffer) => {
    log += data.toString();
  });
  const ended = new Promise<{ code: number | null; last: Record<string, unknown> }>((resolve) =>
    child.on('close', (code) =>
      resolve({ code, last: JSON.parse(log.trim().split('\n').at(-1) ?? '{}') }),
    ),
  );
  return { child, ended, log: () => log };
}

describe('a server process', () => {
  let server: TestNatsServer | undefined;
  afterEach(() => server?.stop());

  it('exits with 64 and lists the invalid arguments', async () => {
    const { code, last } = await start('coord', ['--member', '0']).ended;
    expect(code).toBe(64);
    expect(last).toMatchObject({ message: 'crashed', code: 'BAD_ARGUMENT' });
    expect(last.reason).toMatch(/--member.*--data/);
  });

  it('exits with 77 if its secret is rejected', async () => {
    server = await startNatsServer();
    const { code, last } = await start('master', ['--id', 'm1', '--nats', server.url]).ended;
    expect(code).toBe(77);
    expect(last).toMatchObject({ code: 'AUTH_FAILED' });
  });

  it('exits with 78 if its data directory is in use', async () => {
    const release = await lockDirectory(directory);
    const { code, last } = await start('agent', ['--data', directory]).ended;
    expect(code).toBe(78);
    expect(last).toMatchObject({ code: 'WRONG_DATA_DIRECTORY' });
    release();
  });

  it.each([
    ['coord', '--member', '--data'],
    ['master', '--id', '--history'],
  ] as const)('exits with 73 if the same %s is running elsewhere', async (kind, id, data) => {
    server = await startNatsServer();
    const { url } = server;
    const args = [id, '1', '--nats', url, ...(kind === 'master' ? ['--http', 'off'] : [])];
    const startIn = (name: string) =>
      start(kind, [...args, data, join(directory, name)], testSecrets[kind]);
    const original = startIn('original');
    await expect.poll(original.log, { timeout: 60_000 }).toContain('"started"');
    expect(await startIn('copy').ended).toMatchObject({
      code: 73,
      last: { code: 'DUPLICATE_IDENTITY' },
    });
    expect(original.child.exitCode).toBeNull();
  });

  it('logs that it is waiting for NATS, and shuts down gracefully on a signal', async () => {
    const { child, ended, log } = start('agent', [
      ...['--data', directory, '--nats', 'nats://127.0.0.1:1'],
    ]);
    while (!log().includes('waiting for NATS')) await new Promise((next) => setTimeout(next, 20));
    child.kill('SIGTERM');
    expect((await ended).code).toBe(0);
  });
});
