/** Servers and their sessions while the data directory's volume is frozen, and while coords pause. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { spawnWithLog } from '#runtime/basics/log-file.ts';
import { getProgramArgs } from '#runtime/process/programs.ts';
import { connectToProxy, proxyFiles, sendMessage } from '#runtime/proxy/control.ts';
import { pause, requestJson, startCluster, type TestCluster } from '../cluster/harness.ts';
import { openSession } from './session.ts';
import { create, exists } from './wire/requests.ts';

const COORDS = ['coord-1', 'coord-2', 'coord-3'];
const SESSION_TIMEOUT_MS = 6000;
const EPHEMERAL = { flags: 1 };

const root = mkdtempSync(join(tmpdir(), 'mesozoo-'));
const volume = join(root, 'v');
let cluster: TestCluster;
beforeAll(async () => {
  const script = 'mkdir v && truncate -s 4G image && mkfs.ext4 -q image && mount -o loop image v';
  execFileSync('sh', ['-c', script], { cwd: root });
  // In Compose, each server touches a ready file on the engine's volume.
  const env = { TMPDIR: tmpdir(), MESOZOO_READY_FILE: join(volume, 'ready') };
  vi.stubEnv('TMPDIR', volume);
  cluster = await startCluster({ masters: 1, agents: 1, env }).finally(vi.unstubAllEnvs);
}, 120_000);
afterAll(async () => {
  await cluster?.stop();
  execFileSync('umount', ['--lazy', volume]);
  rmSync(root, { recursive: true });
});

/** A shell of its own thaws the volume, even if this process dies or blocks. */
async function runFrozen(work: () => Promise<void>): Promise<void> {
  expect(statSync(volume).dev).not.toBe(statSync(root).dev);
  const script = 'fsfreeze --freeze "$0" && echo && timeout 50 cat; fsfreeze --unfreeze "$0"';
  const shell = spawn('sh', ['-c', script, volume], { detached: true });
  const exited = once(shell, 'exit');
  try {
    await once(shell.stdout, 'data');
    await work();
    expect(shell.exitCode).toBeNull();
  } finally {
    shell.stdin.end();
    await exited;
  }
}

/** Opens a session at each coord. The returned function tells whether all of them see `path`. */
async function openReaders() {
  const sessions = await Promise.all(cluster.zookeeperAddresses.map((one) => openSession(one)));
  onTestFinished(() => {
    for (const session of sessions) session.drop();
  });
  return async (path: string) => {
    const replies = await Promise.all(sessions.map((session) => session.request(exists(path))));
    return replies.every(({ error }) => error === 0);
  };
}

it('pauses keep live sessions, and do not renew a dead one', async () => {
  const read = await openReaders();
  const client = await cluster.client();
  const readBallot = async () => (await requestJson(client, 'mz.quorum.state', {})).ballot;
  const ballot = await readBallot();
  const dead = await openSession(cluster.zookeeperAddresses[0]!, SESSION_TIMEOUT_MS);
  await dead.request(create('/dead', EPHEMERAL));
  dead.drop();
  const pauseAndRun = async (names: string[]) => {
    for (const name of names) cluster.signal(name, 'SIGSTOP');
    await pause(1500);
    for (const name of names) cluster.signal(name, 'SIGCONT');
    for (let count = 0; count < 20; count += 1) await Promise.all([read('/'), pause(200)]);
  };
  // No run between two pauses is as long as the timeout.
  for (let count = 0; count < 3; count += 1) await pauseAndRun(COORDS);
  // An election gives the session a new timeout, and a busy host may cause one.
  if ((await readBallot()) === ballot) expect(await read('/dead')).toBe(false);
  await pauseAndRun([await cluster.leadingCoord()]);
  await expect.poll(() => read('/dead')).toBe(false);
}, 120_000);

it('coords, masters and agents reply while their log lines wait for a frozen volume', async () => {
  await cluster.waitUntilHealthy();
  const read = await openReaders();
  const client = await cluster.client();
  const names = [...COORDS, 'master-1', 'agent-1'];
  const countLogged = () =>
    names.filter((name) =>
      readFileSync(join(cluster.directory, 'logs', `${name}.log`), 'utf8').includes(
        'level changed',
      ),
    ).length;
  await runFrozen(async () => {
    // More lines than libuv has threads.
    for (let count = 0; count < 8; count += 1) {
      for (const name of [...COORDS, 'master', 'agent'])
        await requestJson(client, 'mz.log.level', { process: name, level: 'info' });
      expect(await read('/')).toBe(true);
      await pause(200);
    }
    expect(countLogged()).toBe(0);
  });
  await expect.poll(countLogged).toBe(names.length);
  expect(cluster.exits).toEqual([]);
});

it('the proxy sends heartbeats while its log line waits for a frozen volume', async () => {
  const cwd = join(volume, 'proxy');
  const log = join(cwd, proxyFiles.log);
  mkdirSync(cwd);
  const proxy = spawnWithLog(log, (stderr) =>
    spawn(process.execPath, getProgramArgs('proxy'), { cwd, stdio: ['ignore', 'ignore', stderr] }),
  );
  onTestFinished(() => void proxy.kill('SIGKILL'));
  await expect.poll(() => existsSync(join(cwd, proxyFiles.pid))).toBe(true);
  const socket = (await connectToProxy(cwd))!;
  await runFrozen(async () => {
    sendMessage(socket, { type: 'unknown' });
    for (let count = 0; count < 3; count += 1) await once(socket, 'data');
  });
  await expect.poll(() => readFileSync(log, 'utf8')).toContain('ignoring an invalid request');
});
