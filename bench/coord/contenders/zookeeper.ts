/**
 * Runs the newest ZooKeeper as a three-server ensemble on loopback, with default settings (including
 * `forceSync`). Its class path has no logger, so it logs nothing.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { requirePrerequisites } from '#tests/prerequisites/install.ts';
import { reservePort } from '#tests/support/nats-server.ts';
import { ensureNewestZooKeeper } from '#tests/zookeeper/support/maven.ts';
import { type Contender, ZOOKEEPER } from './contender.ts';
import { waitForLeader } from './four-letter-words.ts';

const MAIN = 'org.apache.zookeeper.server.quorum.QuorumPeerMain';

export async function startZookeeper(env: Record<string, string> = {}): Promise<Contender> {
  await requirePrerequisites('Maven');
  const classPath = await ensureNewestZooKeeper();
  const directory = mkdtempSync(join(tmpdir(), 'bench-zookeeper-'));
  const members = [];
  for (const id of [1, 2, 3])
    members.push({
      id,
      client: await reservePort(),
      quorum: await reservePort(),
      election: await reservePort(),
    });
  const ensemble = members.map(
    ({ id, quorum, election }) => `server.${id}=127.0.0.1:${quorum}:${election}`,
  );
  for (const { id, client } of members) {
    const home = join(directory, String(id));
    mkdirSync(home);
    writeFileSync(join(home, 'myid'), `${id}\n`);
    const settings = ['tickTime=2000', 'initLimit=10', 'syncLimit=5', 'admin.enableServer=false'];
    settings.push(`dataDir=${home}`, `clientPort=${client}`, 'clientPortAddress=127.0.0.1');
    writeFileSync(join(home, 'zoo.cfg'), `${[...settings, ...ensemble].join('\n')}\n`);
  }
  const startServer = (id: number) =>
    spawn('java', ['-cp', classPath, MAIN, join(directory, String(id), 'zoo.cfg')], {
      env: { ...process.env, ...env },
      stdio: 'ignore',
    });
  const processes = members.map(({ id }) => startServer(id));
  const servers = members.map(({ client }) => ({ host: '127.0.0.1', port: client }));
  const stop = async () => {
    await Promise.all(processes.map(end));
    rmSync(directory, { recursive: true, force: true });
  };
  try {
    await waitForLeader(servers);
  } catch (error) {
    await stop();
    throw error;
  }
  return {
    name: ZOOKEEPER,
    servers,
    serverPids: () => processes.flatMap(({ pid }) => (pid === undefined ? [] : [pid])),
    helperPids: () => [],
    leader: () => waitForLeader(servers),
    signal: (server, signal) => void processes[server]?.kill(signal),
    restart: (server) => {
      processes[server] = startServer(server + 1);
    },
    stop,
  };
}

async function end(child: ChildProcess): Promise<void> {
  if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null) return;
  const exited = once(child, 'exit');
  child.kill('SIGKILL');
  await exited;
}
