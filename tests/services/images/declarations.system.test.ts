/** An image runs as it declares: for root, for another account, and on an agent without root. */
import { globSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { ServiceStatus } from '#protocol/services/service-views.ts';
import { ImageHost } from './host.ts';

const NOBODY = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups'];
const START = `#!/bin/sh -e
trap 'echo stopped >>/store/log; exit' TERM
echo "pid=$$ $(id) home=$HOME in=$PWD lang=$LANG host=$HOSTNAME tmp=$TMPDIR args=$*"
echo "store=$(stat -c %u:%a /store) $(cat /store/seed /etc/app.conf)"
echo started | tee -a /store/log >>/store/inner/log
echo "log=$(xargs </store/log) inner=$(xargs </store/inner/log)."
head -c 1048576 /dev/zero >/store/large
mkdir -m 700 "$MESOZOO_SANDBOX/own"; echo private >"$MESOZOO_SANDBOX/own/file"
touch /tmp/ready; sleep 600 & wait`;
const app = {
  image: 'app',
  resources: { cpus: 0.1, mem: 64 },
  update: { minReadySeconds: 0 },
  readinessCheck: { command: 'test -e /tmp/ready', intervalSeconds: 1 },
  volumes: [{ name: 'data', path: '/store', sizeMiB: 8 }],
  files: [{ path: 'app.conf', data: 'configured' }],
  container: {
    network: 'none',
    mounts: [{ source: 'app.conf', target: '/etc/app.conf', readOnly: true }],
  },
};
let host: ImageHost;

beforeAll(async () => {
  host = await ImageHost.open();
  await host.build(
    'app',
    [
      'USER app',
      'WORKDIR /app',
      'ENV HOSTNAME=0.0.0.0',
      'VOLUME /store/inner/',
      'ENTRYPOINT ["./start"]',
    ],
    {
      'app/start': START,
      'etc/passwd': 'app:x:70:70::/home/app:/bin/sh\n',
      'etc/group': 'app:x:70:\nextra:x:71:app\n',
      'store/seed': 'seeded ',
    },
    'mkdir store/inner; chown -R 70:70 store; chmod 750 store',
  );
}, 300_000);
afterAll(() => host?.close(), 120_000);

const getStatus = (name: string) => host.request<ServiceStatus>('service.status', { name });
const readLogs = async (name: string) =>
  JSON.stringify(await host.request('service.logs', { name }));
const poll = <Value>(read: () => Promise<Value>) =>
  expect.poll(read, { timeout: 60_000, interval: 300 });
const find = (pattern: string) => globSync(join(host.directory, '.mesozoo/agent*', pattern));

/** Resolves with the id of the instance's task. */
async function deploy(name: string, fields: object = {}, user?: string): Promise<string> {
  const spec = { name, ...app, ...fields };
  const reply = user
    ? host.requestAs(user, 'service.apply', spec)
    : host.request('service.apply', spec);
  expect(await reply).not.toHaveProperty('error');
  await poll(async () => (await getStatus(name)).deployment).toHaveProperty('endedAtMs');
  const { deployment, instances } = await getStatus(name);
  expect(deployment.state, JSON.stringify(deployment)).toBe('succeeded');
  return instances[0]!.taskId!;
}

test("root's service runs as declared, and keeps its data through a crash and an update", async () => {
  await deploy('app', { sealedEnv: { TMPDIR: '/var/tmp' } });
  const logs = await readLogs('app');
  expect(logs).toMatch(/pid=1 uid=70\(app\) gid=70\(app\) groups=(70\(app\),)?71\(extra\) /);
  expect(logs).toContain('home=/home/app in=/app lang= host=0.0.0.0 tmp=/var/tmp');
  expect(logs).toContain('store=70:750 seeded configured');
  await host.shell('docker kill $(docker ps -q)');
  await poll(() => readLogs('app')).toContain('inner=started started.');
  const container = { ...app.container, parameters: [{ key: 'init', value: 'true' }] };
  await deploy('app', { argv: ['--fast'], container });
  expect(await readLogs('app')).toMatch(
    /pid=(?!1 ).*args=--fast.*log=started started stopped started inner=started started started\./,
  );
  await host.request('service.remove', { name: 'app' });
}, 300_000);

test('with `user`, an image runs as that account, on a copy that the account owns', async () => {
  await deploy('plain', { user: 'nobody' });
  expect(await readLogs('plain')).toMatch(/uid=65534 .*store=65534:700 seeded configured/);
  expect(`${(await getStatus('plain')).notes}`).toContain(
    'run as app, but runs as the account nobody',
  );
  await host.request('service.remove', { name: 'plain' });
}, 300_000);

test("a user's task runs an image only while the user has the grant", async () => {
  await host.request('user.add', { name: 'ada', account: 'nobody' });
  const task = { name: 'id', image: 'app', command: 'test $(id -u) = 65534', held: true };
  const submit = () => host.requestAs('ada', 'task.submit', task);
  expect(await submit()).toMatchObject({ error: { code: 'NOT_ALLOWED' } });
  await host.mesozoo('grant', 'ada', 'docker');
  const { taskId, number } = await submit();
  await host.request('user.revoke', { to: 'ada', right: 'docker' });
  await host.request('task.release', { taskId });
  expect(await host.run(['mesozoo', 'status'])).toMatchObject({
    code: 0,
    output: expect.stringMatching(`task ${number} will not start again: .*grant ada docker`),
  });
  expect(await host.request('task.get', { taskId })).toHaveProperty('attempts', 0);
  await host.request('user.grant', { to: 'ada', right: 'docker' });
  await poll(() => host.request('task.get', { taskId })).toHaveProperty('state', 'TASK_FINISHED');
}, 300_000);

test("a trusted user's service runs as root's does, also with a file of the host", async () => {
  const source = join(host.write('trusted', { 'app.conf': 'configured' }), 'app.conf');
  const container = { mounts: [{ source, target: '/etc/app.conf' }] };
  const taskId = await deploy('trusted', { container }, 'ada');
  expect(await readLogs('trusted')).toMatch(/uid=70.*store=70:750 seeded configured/);
  const directories = [...find('volumes/trusted*'), ...find(`sandboxes/${taskId}.*/work`)];
  expect(directories).toHaveLength(3);
  for (const path of directories)
    expect((await host.run([...NOBODY, 'stat', '-L', path])).output).toContain('denied');
  const inspect = `docker inspect -f '{{.HostConfig.CapDrop}} {{.HostConfig.SecurityOpt}}'`;
  expect(await host.shell(`${inspect} $(docker ps -qf name=mesozoo-${taskId})`)).toBe('[] []\n');
  expect(await host.shell(`mesozoo cp ${taskId}:/store/inner/log copy >&2; cat copy`)).toBe(
    'started\n',
  );
  await host.shell(`ln -s /usr/bin/env ${find('volumes/trusted*data*')[0]}/link`);
  expect((await host.run(['mesozoo', 'ls', `${taskId}:/store/link`])).output).toContain('outside');
  await host.request('service.remove', { name: 'trusted' });
}, 300_000);

test("an agent without root measures, copies and deletes the files of the image's user", async () => {
  const cwd = host.write('unprivileged', { 'app.json': JSON.stringify({ ...app, name: 'app' }) });
  await host.shell(`mesozoo down; chown 65534 docker.sock ${cwd}`);
  const run = (script: string) =>
    host.check([...NOBODY, 'env', '-u', 'MESOZOO_CONFIG', `HOME=${cwd}`, 'sh', '-ec', script], {
      cwd,
    });
  await run(
    'mesozoo up --data .mesozoo --detach --no-example --no-link --coords=1 --masters=1 --agents=1',
  );
  try {
    await run('mesozoo service apply app.json');
    const readStatus = async (): Promise<ServiceStatus> =>
      JSON.parse(await run('mesozoo service status app --json'));
    await expect
      .poll(async () => (await readStatus()).volumes, { timeout: 60_000, interval: 5_000 })
      .toContainEqual(expect.objectContaining({ name: 'app-data-0', usedMiB: 1 }));
    const { instances, notes } = await readStatus();
    expect(`${notes}`).not.toContain('expects to run as');
    expect(
      await run(
        `mesozoo service rm app >&2; mesozoo cp ${instances[0]!.taskId}:/store/log . >&2; cat log`,
      ),
    ).toBe('started\nstopped\n');
    const listData = async () => globSync(join(cwd, '.mesozoo/agent*/volumes/.closed/*data*'));
    expect(await listData()).toHaveLength(1);
    await run('mesozoo volume rm app-data-0');
    await poll(listData).toEqual([]);
  } finally {
    await run('mesozoo down');
  }
}, 300_000);
