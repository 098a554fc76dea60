/** Runs the commands of docs/operations/containers.md on real containers, in a copy of the sources. */
import { randomBytes } from 'node:crypto';
import { cpSync, readFileSync, statSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseEnv } from 'node:util';
import { connect } from 'nats';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import type { ClusterState } from '#protocol/cluster/cluster-api.ts';
import { readBackup } from '#supervisor/backup/backup-file.ts';
import { writeSecrets } from '#supervisor/install/compose/secrets.ts';
import { reservePublishedPorts } from '../chaos/compose/published-ports.ts';
import { requestJson } from '../cluster/harness.ts';
import { ConnectionEndedError, ZooKeeperClient } from '../cluster/zookeeper-client.ts';
import { openDocker } from '../prerequisites/docker.ts';
import { create } from '../zookeeper/wire/requests.ts';
import { openShell } from './shell.ts';

const root = resolve(import.meta.dirname, '../..');
const GUIDE = 'operations/containers.md';
const MAINTENANCE = 'docker compose run --rm maintenance';
const RESTORE = `${MAINTENANCE} backup restore`;
const PATIENT = { timeout: 120_000, interval: 1000 };

afterAll(await openDocker());

async function openProject() {
  const shell = await openShell();
  const { directory, env, run } = shell;
  const ignored = /^(node_modules|backups|site|tests|\.git|\.mesozoo|\.env)$/;
  cpSync(root, directory, { recursive: true, filter: (path) => !ignored.test(basename(path)) });
  writeSecrets(join(directory, '.env'), { replace: false });
  const pass = parseEnv(readFileSync(join(directory, '.env'), 'utf8')).MESOZOO_CLIENT_SECRET!;
  const ports = await reservePublishedPorts();
  const servers = ports.nats.map((port) => `127.0.0.1:${port}`);
  const project = `mesozoo-guide-${randomBytes(4).toString('hex')}`;
  Object.assign(env, ports.environment, {
    HOME: join(directory, '.home'),
    COMPOSE_PROJECT_NAME: project,
    MESOZOO_ZOOKEEPER_LOGIN: 'optional',
    MESOZOO_IMAGE: `mesozoo:${project}`,
    MESOZOO_NATS: servers.map((server) => `nats://client:${pass}@${server}`).join(),
  });
  // Ended tasks are then found only in the history.
  const master = { environment: { MESOZOO_ENDED_TASKS_IN_TREE: 1 } };
  const override = JSON.stringify({ services: { 'master-1': master, 'master-2': master } });
  await run(`mkdir .home && echo '${override}' > docker-compose.override.yml`);
  onTestFinished(async () => {
    await run(`docker compose down --volumes --timeout 1 &&
      docker image prune --all --force --filter label=com.docker.compose.project=${project}`);
  }, 120_000);
  const request = async (subject: string, body = {}) => {
    const client = await connect({ servers, user: 'client', pass });
    return requestJson(client, subject, body).finally(() => client.close());
  };
  return { ...shell, ports, request };
}

/** Creates children of `/load` in one session while `act` runs, and returns their names. */
async function writeDuring(ports: readonly number[], act: () => Promise<void>): Promise<string[]> {
  const client = new ZooKeeperClient(
    ports.map((port) => ({ host: '127.0.0.1', port })),
    0,
    30_000,
  );
  const names: string[] = [];
  let isRunning = true;
  const write = async () => {
    for (; isRunning; await pause(100)) {
      const name = randomBytes(8).toString('hex');
      try {
        expect((await client.request(create(`/load/${name}`))).error).toBe(0);
        names.push(name);
      } catch (error) {
        if (!(error instanceof ConnectionEndedError)) throw error;
      }
    }
  };
  await Promise.all([write(), act().finally(() => (isRunning = false))]).finally(() =>
    client.disconnect(),
  );
  expect(names).not.toEqual([]);
  return names;
}

test('a cluster under Compose is saved, restored, recovered, upgraded and moved', async () => {
  const { run, fail, runGuide, request, directory, env, natsUrl, ports } = await openProject();
  const submit = 'mesozoo submit --no-cwd --cpus 0.1';
  const getEpoch = async () =>
    ((await request('mz.cluster.state')) as unknown as ClusterState).leader.epoch;
  const createZnode = async (path: string) => {
    await run(`mesozoo zk create ${path} x`);
    return ((await request('mz.znode.get', { path })).stat as { czxid: number }).czxid;
  };
  const expectRestored = async () => {
    await expect.poll(() => run('mesozoo ps --all'), PATIENT).toContain('ended-1');
    await run('mesozoo release held && mesozoo wait held && mesozoo zk get /load');
    expect(await run('mesozoo zk ls /')).not.toContain('lost');
  };
  await run('docker compose up --detach --wait');
  await run(`for n in 1 2 3; do ${submit} --name ended-$n -- true || exit; done`);
  await run(`WORD=hidden ${submit} -d --hold --name held --secret WORD -- 'test $WORD = hidden'`);
  await createZnode('/load');

  await run('install -d -o 1234 -m 700 backups');
  await writeDuring(ports.zookeeper, () => runGuide(GUIDE, 'Save'));
  const file = join(directory, 'backups/monday.backup');
  expect(statSync(file).uid).toBe(1234);
  expect(readBackup(file).manifest.historyBytes).toBeGreaterThan(0);
  const lostZxid = await createZnode('/lost');

  expect(await fail(`${RESTORE} monday.backup`)).toContain('still runs on the volume coord-1');
  await run('head -c -1 backups/monday.backup > backups/damaged');
  expect(await fail(`${RESTORE} damaged`)).toContain('is damaged');
  expect(
    await fail(`MESOZOO_SYSTEM_SECRET=other ${MAINTENANCE} backup verify monday.backup`),
  ).toContain('.env has the secrets of another cluster');
  await runGuide(GUIDE, 'Restore');
  await expectRestored();
  await expect.poll(getEpoch, PATIENT).toBeGreaterThan(lostZxid);
  const keptZxid = await createZnode('/kept');
  expect(keptZxid).toBeGreaterThan(lostZxid);

  await run(`${submit} -- true && docker compose rm --stop --force coord-1 coord-3 bootstrap`);
  await run(
    `docker volume rm ${env.COMPOSE_PROJECT_NAME}_coord-1 ${env.COMPOSE_PROJECT_NAME}_coord-3`,
  );
  await run('docker compose pause coord-2');
  expect(await fail(`${MAINTENANCE} recover --yes`)).toContain('still runs on the volume coord-2');
  await run('docker compose unpause coord-2 && docker compose up --detach coord-1');
  await runGuide(GUIDE, 'Recover');
  await expect.poll(getEpoch, PATIENT).toBeGreaterThan(keptZxid);
  await run(`mesozoo zk get /kept && ${submit} -- true`);

  await run('mkdir .git && echo 0123abcd > .git/HEAD');
  await run(`${submit} -d --name long -- sleep 180`);
  const written = await writeDuring(ports.zookeeper, () => runGuide(GUIDE, 'Upgrade'));
  await run('mesozoo wait long');
  expect(JSON.parse(await run('mesozoo explain --json long')).requeues ?? []).toEqual([]);
  const { children } = await request('mz.znode.children', { path: '/load' });
  expect(children).toEqual(expect.arrayContaining(written));
  const commits = await run(
    'for id in $(docker compose ps -q); do docker exec $id cat .git/HEAD; done; true',
  );
  expect(commits.match(/0123abcd/g)).toHaveLength(8);
  await run(`${submit} -- true`);

  env.MESOZOO_NATS = natsUrl;
  await runGuide(GUIDE, 'Move');
  await expectRestored();
  await run('mesozoo backup verify backups/monday.backup --secrets-file .env');
}, 1_800_000);
