/** Backups under load, and the recovery of a cluster of several hosts. */
import { globSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { connect } from 'nats';
import zookeeper from 'node-zookeeper-client';
import { expect, onTestFinished, test } from 'vitest';
import { readBackup } from '#supervisor/backup/backup-file.ts';
import { ports } from '#supervisor/cluster/cluster.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { isAlive, signalProcess } from '#supervisor/core/process-identity.ts';
import { readEnrollment } from '#supervisor/hosts/model/enrollment.ts';
import { requestJson } from '../cluster/harness.ts';
import { useLatestNats } from '../hosts/latest-nats.ts';
import { openShell } from './shell.ts';

await useLatestNats();

const UP = 'mesozoo up --detach --no-example';
const PATIENT = { timeout: 120_000, interval: 1000 };
const getData = ({ directory }: { directory: string }) =>
  new DataDirectory(join(directory, '.mesozoo'));

async function crash(host: { directory: string }): Promise<void> {
  const { supervisor, children } = getData(host).readProcesses();
  const all = [supervisor!, ...children];
  for (const each of all) signalProcess(each, 'SIGKILL');
  await expect.poll(() => all.filter(isAlive), PATIENT).toEqual([]);
}

test('a backup under load is current and consistent, and brings back history and secrets', async () => {
  const { run, fail, natsUrl, directory } = await openShell();
  await run(`MESOZOO_ENDED_TASKS_IN_TREE=1 ${UP}; echo a long passphrase > pass`);
  await run('for n in 1 2 3; do mesozoo submit --name ended-$n -- true; done');
  await run(
    "WORD=hidden mesozoo submit -d --hold --name held --secret WORD -- 'test $WORD = hidden'",
  );
  await run('mesozoo cron add @yearly --name yearly -- touch scheduled');
  await run('mesozoo zk create /a 0 && mesozoo zk create /b 0');
  const client = await connect({ servers: natsUrl });
  let [acknowledged, isWriting] = [0, true];
  const writer = (async () => {
    for (let next = 1; isWriting; next++) {
      // Large values make the coords take snapshots and compact their logs meanwhile.
      const data = String(next).padEnd(200_000);
      const operations = ['/a', '/b'].map((path) => ({ op: 'set', path, data }));
      if (!(await requestJson(client, 'mz.znode.multi', { operations })).error) acknowledged = next;
    }
  })();
  for (let round = 0; round < 5; round++) {
    const before = acknowledged;
    await run(`mesozoo backup save ${round}.backup --secrets-kept-elsewhere`);
    const { tree } = readBackup(join(directory, `${round}.backup`)).image;
    const [a, b] = ['/a', '/b'].map((path) => Number(Buffer.from(tree.find(path)!.data)));
    expect(a).toBe(b);
    expect(a).toBeGreaterThanOrEqual(Math.max(1, before));
  }
  isWriting = false;
  await writer;
  await client.close();

  await run('mesozoo backup schedule backups --passphrase-file pass');
  const listBackups = () => globSync(`${directory}/backups/*.backup`);
  await expect.poll(listBackups, PATIENT).toHaveLength(1);
  expect(readBackup(listBackups()[0]!).manifest.historyBytes).toBeGreaterThan(0);
  await run('mesozoo down; rm .mesozoo/secrets.json');
  expect(await fail(UP)).toContain('secrets.json is missing');
  await run('mesozoo backup restore backups/*.backup --passphrase-file pass --data new --coords 1');
  await run(`${UP} --data new`);
  expect(await run('mesozoo ps --all')).toContain('ended-1');
  await run('mesozoo release held && mesozoo wait held && mesozoo coord add --data new');
  await run('mesozoo cron run yearly');
  await expect.poll(() => globSync(`${directory}/scheduled`), PATIENT).toHaveLength(1);
});

test('tasks, services, volumes and ZooKeeper clients go on after lost writes', async () => {
  const shell = await openShell();
  const { run, portOffset } = shell;
  const up = `${UP} --coords 1 --masters 1`;
  const port = 5254 + portOffset;
  const service = {
    name: 'web',
    command: `'${process.execPath}' -e 'http.createServer((_, r) => r.end(String(process.pid))).listen(process.env.PORT0)'`,
    resources: { cpus: 0.1, mem: 128, ports: 1 },
    readinessCheck: { http: { path: '/' } },
    listen: port,
  };
  const getPid = async () => (await fetch(`http://127.0.0.1:${port}`)).text();
  writeFileSync(join(shell.directory, 'web.json'), JSON.stringify(service));
  await run(`${up} && mesozoo service apply web.json && mesozoo volume create kept --size 1M`);
  await run(
    "mesozoo submit --cpus 0.1 --volume kept -- 'echo content > $MESOZOO_VOLUME_KEPT/file'",
  );
  await run('mesozoo submit -d --cpus 0.1 --hold --name twice -- true');
  await run('mesozoo backup save file --secrets-kept-elsewhere && cp -a .mesozoo/coord-1 behind');
  const release = 'mesozoo release twice && mesozoo wait twice';
  await run(release);
  const connectClient = async () => {
    const client = zookeeper.createClient(`127.0.0.1:${ports.zookeeper + portOffset}`);
    onTestFinished(() => client.close());
    client.connect();
    await new Promise<void>((resolve) => client.once('connected', resolve));
    // The create fails after the first time, unless that write is lost.
    await promisify(client.create.bind(client))(
      '/token',
      Buffer.of(),
      zookeeper.CreateMode.PERSISTENT,
    );
    const { czxid } = await promisify(client.exists.bind(client))('/token');
    return {
      token: czxid.readBigInt64BE(),
      expired: new Promise<void>((resolve) => client.once('expired', resolve)),
    };
  };
  const [first, firstPid] = [await connectClient(), await getPid()];

  await crash(shell);
  await run(`rm -r .mesozoo/coord-1 && mv behind .mesozoo/coord-1 && mesozoo recover -y && ${up}`);
  await first.expired;
  const second = await connectClient();
  expect(second.token).toBeGreaterThan(first.token);
  // The agent remembers the attempt that the tree has lost.
  await run(release);
  expect(await getPid()).toBe(firstPid);
  await run('mesozoo service restart web');
  expect(await getPid()).not.toBe(firstPid);

  await run('mesozoo down && mv .mesozoo old');
  await run('mesozoo backup restore file --secrets-file old/secrets.json --coords 1');
  await run(`mv old/agent-1 .mesozoo && ${up} && ${release}`);
  await second.expired;
  expect((await connectClient()).token).toBeGreaterThan(second.token);
  await expect.poll(getPid, PATIENT).toMatch(/^\d+$/);
  expect(
    await run("mesozoo submit --cpus 0.1 --volume kept -- 'cat $MESOZOO_VOLUME_KEPT/file'"),
  ).toContain('content');
});

test('one host of three recovers, keeps its agents, and fences the other two', async () => {
  const [first, second, survivor, worker] = [
    await openShell(),
    await openShell(),
    await openShell(),
    await openShell(),
  ];
  const operate = (host: typeof first, command: string) => {
    const login = `//client:${getData(host).loadSecrets().client}@`;
    return host.run(`mesozoo --nats ${host.natsUrl.replace('//', login)} ${command}`);
  };
  const add = async (host: typeof first, name: string, roles: string, inviter = first) => {
    const address = name === 'second' ? '--address 127.0.0.1' : '';
    const { token } = JSON.parse(
      await operate(inviter, `host invite --json ${address} ${roles} 2>/dev/null`),
    );
    await host.run(`mesozoo join ${token} --name ${name} --data .mesozoo`);
  };
  await first.run(`${UP} --coords 1 --masters 1`);
  await add(second, 'second', '--coord');
  await add(survivor, 'survivor', '--coord');
  await add(worker, 'worker', '');
  const gate = `${worker.directory}/gate`;
  const script = `echo started >> ${gate}.starts; until [ -e ${gate} ]; do sleep 1; done`;
  await operate(first, `submit -d --name long --on worker -- '${script}'`);
  await expect.poll(() => operate(first, 'ps'), PATIENT).toContain('running');
  for (const host of [first, second]) await crash(host);
  expect(await survivor.fail('mesozoo backup save file --secrets-kept-elsewhere')).toContain(
    '--stale',
  );
  await survivor.run('mesozoo backup save file --secrets-kept-elsewhere --stale && mesozoo down');
  expect(await survivor.fail('mesozoo recover')).toMatch(/removed.*second.*nothing was changed/s);
  await survivor.run(`mesozoo recover --yes && ${UP} && touch ${gate}`);
  await operate(survivor, 'wait long');
  expect(await worker.run('cat gate.starts')).toBe('started\n');

  // Together, the two have a majority of the old quorum.
  await Promise.all([first, second].map((host) => host.fail(UP)));
  for (const host of [first, second])
    await expect.poll(() => readEnrollment(getData(host))?.hasLeft, PATIENT).toBe(true);
  await second.run('mesozoo down');
  await add(second, 'again', '--coord', survivor);
  expect(JSON.parse(await operate(survivor, 'coord --json'))).toHaveLength(2);
});

test('a backup shows in the metrics, and up, status and coord explain the loss of two disks', async () => {
  const { run, fail, portOffset } = await openShell();
  await run(`${UP} --agents 1 --masters 1`);
  const beforeSeconds = Date.now() / 1000;
  await run('mesozoo backup save a.backup --secrets-kept-elsewhere');
  const readBackupSeconds = async () => {
    const page = await (await fetch(`http://127.0.0.1:${8181 + portOffset}/metrics`)).text();
    return Number(/^mesozoo_last_backup_timestamp_seconds (.*)/m.exec(page)?.[1]);
  };
  await expect.poll(readBackupSeconds, PATIENT).toBeCloseTo(beforeSeconds, -4);
  await run('mesozoo down; rm -r .mesozoo/coord-2 .mesozoo/coord-3');
  await run(`exec > up.txt 2>&1; ${UP} --agents 1 --masters 1 &`);
  const diagnosis = /coord 2 has no vote.*coord 3 has no vote.*1 of 3 votes.*mesozoo recover/;
  await expect.poll(() => run('cat up.txt'), PATIENT).toMatch(diagnosis);
  for (const command of ['status', 'coord'])
    await expect.poll(() => fail(`mesozoo ${command}`), PATIENT).toMatch(diagnosis);
});
