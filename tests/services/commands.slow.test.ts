/** `mesozoo service` and `mesozoo config` against the real actors of a virtual cluster. */
import { beforeEach, expect, test } from 'vitest';
import { FakeCluster } from '#cli/testing/fake-cluster.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { masterEndpointList } from '#protocol/nats/endpoints.ts';
import type { ServiceStatus } from '#protocol/services/service-views.ts';
import { CLUSTER } from '#simulation/nodes/node.ts';
import { VirtualCluster } from '../mesos/virtual-cluster.ts';

const web = {
  name: 'web',
  count: 2,
  command: 'sleep 100000',
  resources: { cpus: 0.1, mem: 16 },
  update: { minReadySeconds: 1 },
};
const withCanary = { env: { A: '1' }, update: { ...web.update, canary: 1 } };
let cluster: VirtualCluster;
let client: FakeCluster;
/** Called with each status that a command is about to receive. */
let onStatus: (status: ServiceStatus) => void;

function ask(name: string, request: object) {
  const reply = cluster.requestNats(`${CLUSTER}.${name}`, request);
  if (reply.error) throw new MesozooError(reply.error.code, reply.error.message);
  return reply;
}

function run(line: string, fields: object = {}) {
  client.stdin = JSON.stringify({ ...web, ...fields });
  return client.run(...line.split(' '));
}

beforeEach(async () => {
  cluster = new VirtualCluster();
  client = new FakeCluster({ skipsWaits: true });
  onStatus = () => undefined;
  for (const { name } of masterEndpointList) client.replies[name] = (request) => ask(name, request);
  client.replies['service.status'] = (request) => {
    cluster.run(6_000);
    const status = ask('service.status', request);
    onStatus(status);
    return status;
  };
  expect(await run('service apply -')).toMatchObject({ exitCode: 0 });
});

test('--json gives the outcome of a bad version, with its last output', async () => {
  const result = await run('service apply --json -', { command: 'echo oops; false' });
  expect(result.exitCode).toBe(1);
  expect(JSON.parse(result.stdout)).toMatchObject({
    deployment: { state: 'rolledBack' },
    output: { stdout: 'oops\n' },
  });
});

test('a first version that crashes fails, and status shows the crash loop', async () => {
  const result = await run('service apply -', { name: 'bad', command: 'false' });
  expect(result).toMatchObject({ exitCode: 1, stdout: '' });
  expect(result.stderr).toContain('mesozoo service stop bad');
  expect((await run('service status bad')).stdout).toMatch(
    /state +crash-loop.*bad\[0-1\]: .*exit code 1/s,
  );
});

test('status and logs --previous show why an instance ended, and ps and kill know its index', async () => {
  expect(await run('service logs --previous web')).toMatchObject({ exitCode: 1, stdout: '' });
  await run('service apply -', { command: 'echo last words; sleep 100000' });
  const { taskId } = ask('service.status', { name: 'web' }).instances[1];
  expect((await run('ps web[1]')).stdout).toMatch(/^\d+ +web\[1\] +running/m);
  expect(await run('kill web[1]')).toMatchObject({ exitCode: 0 });
  expect((await run('service status web')).stdout).toMatch(
    new RegExp(`^0 +1 .* updated to version 2.*\\n1 +2 .* ago .* ${taskId} .*SIGTERM`, 'm'),
  );
  expect(await run('service logs --previous -i 1 web')).toMatchObject({
    exitCode: 0,
    stdout: 'web[1] v2 │ last words\n',
    stderr: expect.stringMatching(/web\[1\] v2 ended .* ago: /),
  });
  expect((await run('logs web[2]')).stderr).toContain('no task with the index 2');
});

test('a version that does not fit fails its plan, and its deployment says why', async () => {
  const large = { resources: { cpus: 1000 }, update: { deadlineSeconds: 3 } };
  expect(await run('service plan -', large)).toMatchObject({
    exitCode: 1,
    stdout: expect.stringMatching(
      /update.minReadySeconds: 1 → "auto".*more than any agent has.*\nauto +update.maxSurge/s,
    ),
  });
  const first = await run('service apply -', { ...large, name: 'large' });
  expect(first.stderr).toMatch(/^large: warning: the deployment waits.*more than any agent has/);
  expect(first.stderr).toMatch(/^instance 0: it asks for more/m);
  expect(await run('service plan -', { config: [{ key: 'none', env: 'A' }] })).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining('no configuration key none'),
  });
});

test('the plan for an image says that no agent has Docker', async () => {
  const result = await run('service plan -', { name: 'image', image: 'nginx' });
  expect(result).toMatchObject({ exitCode: 1, stdout: expect.stringContaining('no Docker') });
});

test('a version whose HTTP check never gets an answer says so', async () => {
  const silent = { readinessCheck: { http: { port: 9 } }, update: { deadlineSeconds: 3 } };
  expect((await run('service apply -', silent)).stderr).toContain('readiness check gets no answer');
});

test('apply waits for promotion, and says how to promote', async () => {
  onStatus = ({ deploymentState }) =>
    deploymentState === 'awaitingPromotion' && ask('service.promote', { name: 'web' });
  expect(await run('service apply -', withCanary)).toMatchObject({
    exitCode: 0,
    stderr: expect.stringContaining('mesozoo service promote web --if-version 2'),
  });
});

test('Ctrl-C leaves the deployment running, and scale does not wait for it', async () => {
  onStatus = () => client.interrupt();
  expect(await run('service apply -', withCanary)).toMatchObject({
    exitCode: 130,
    stderr: expect.stringContaining('the deployment continues'),
  });
  expect((await run('service scale web 3')).stdout).toContain('the count of 3 is accepted');
  expect(ask('service.status', { name: 'web' })).toMatchObject({ count: 3, state: 'deploying' });
});

test('the services of a file share one handler for Ctrl-C, which ends all waits', async () => {
  const { name, ...fields } = web;
  client.stdin = JSON.stringify({ services: { one: fields, two: fields } });
  const handlerCounts = new Set<number>();
  onStatus = () => {
    handlerCounts.add(client.interrupts.size);
    if (client.requests.some(({ request }) => request.name === 'two')) client.interrupt();
  };
  const { exitCode, stderr } = await client.run('service', 'apply', '-');
  expect([exitCode, [...handlerCounts], client.interrupts.size]).toEqual([130, [1], 0]);
  expect(stderr.match(/the deployment continues/g)).toHaveLength(2);
});

test('a warning is not repeated when only its amounts change', async () => {
  let usedMiB = 80;
  onStatus = (status) => {
    usedMiB += 1;
    const usage = `is ${usedMiB} % full (${usedMiB} MiB of 100 MiB)`;
    Object.assign(status, { warnings: [`web-data-0 ${usage}`, `web-data-1 ${usage}`] });
  };
  const { stderr } = await run('service apply -', { update: { minReadySeconds: 10 }, count: 3 });
  expect(usedMiB).toBeGreaterThan(81);
  expect(stderr.match(/warning: web-data-\d/g)).toHaveLength(2);
});

test.each([
  ['service.rollback', /superseded/],
  ['service.stop', /local stopped the service/],
  ['service.remove', /was removed during deployment 2/],
])('apply fails if %s ends its deployment', async (name, reason) => {
  onStatus = ({ deployment }) => deployment.endedAtMs ?? ask(name, { name: 'web' });
  expect(await run('service apply -', withCanary)).toMatchObject({
    exitCode: 1,
    stderr: expect.stringMatching(reason),
  });
});

test('requests that are repeated after a lost reply take effect once', async () => {
  for (const name of [
    'service.restart',
    'service.rollback',
    'service.remove',
    'config.set',
    'config.rollback',
  ])
    client.replies[name] = (request) => {
      ask(name, request);
      cluster.run(10_000);
      return ask(name, request);
    };
  expect((await run('service restart web')).stdout).toContain('version 2 is deployed');
  expect((await run('service rollback web')).stdout).toContain('version 1 is deployed');
  expect(await run('service rm web')).toMatchObject({ exitCode: 0 });
  expect(await run('service rm web')).toMatchObject({ exitCode: 1 });
  expect(await run('config set a one --if-version 0')).toMatchObject({ exitCode: 0 });
  await run('config set a -');
  expect((await run('config rollback a')).stdout).toBe('a is at version 3\n');
  expect((await run('config get a')).stdout).toBe('one');
  expect((await run('config get a --version 2')).stdout).toBe(client.stdin);
});

test('config set fails if one of its deployments does', async () => {
  await run('config set a one');
  const config = [{ key: 'a', env: 'A' }];
  await run('service apply -', { config });
  await run('service apply -', { name: 'bad', command: 'false', config });
  const { exitCode, stdout, stderr } = await run('config set a two');
  expect(exitCode).toBe(1);
  expect(stdout).toContain('web: version 3 is deployed');
  expect(stderr).toContain('mesozoo config rollback a');
});

test('config set refuses a missing, ambiguous or endless value', async () => {
  for (const rest of ['a', 'a x --file y', 'a --file /dev/zero', 'a --file /'])
    expect(await run(`config set ${rest}`), rest).toMatchObject({ exitCode: 2 });
  expect(ask('config.list', {}).keys).toEqual([]);
});

test('a drain does not announce that it kills instances, and status warns of its delay', async () => {
  for (const { agentId } of ask('cluster.agents', {}).agents)
    expect((await run(`agent drain ${agentId} --within 0`)).stdout).toMatch(
      /is draining; \d service instances? will stop as/,
    );
  expect((await run('service status web')).stdout).toMatch(/warning: instance \d delays the drain/);
});

test('the shell completes services and keys', async () => {
  await run('config set web/colour blue');
  expect((await run('__complete -- mesozoo service logs w')).stdout).toContain('web\thealthy');
  expect((await run('__complete -- mesozoo config get w')).stdout).toContain('web/colour');
});

test.each(['restart', 'stop', 'rm'])('%s names an instance that needed SIGKILL', async (verb) => {
  const stubborn = {
    name: 'db',
    count: 1,
    command: "trap '' TERM; sleep 100000",
    killGraceSeconds: 9,
  };
  await run('service apply -', stubborn);
  const result = await run(`service ${verb} db`);
  expect(result.exitCode).toBe(0);
  expect(result.stderr.match(/db\[0\] was killed after its grace period of 9 s/g)).toHaveLength(1);
  if (verb !== 'rm')
    expect((await run('service status db')).stdout).toMatch(/^An instance .* with "exec"/m);
});

function runApplication(line: string, name: string, keys = ['db', 'web']) {
  const small = { ...web, name: undefined, count: 1 };
  const all = {
    db: {
      ...small,
      volumes: [{ name: 'data' }, { name: 'own', scope: 'instance' }],
      ports: [{ name: 'sql', listen: 9000 + name.length }],
      command: 'listen; sleep 100000',
    },
    web: { ...small, dependsOn: ['db'], env: { DB: '${{ service.db.port }}' } },
  };
  const services = Object.fromEntries(Object.entries(all).filter(([key]) => keys.includes(key)));
  client.stdin = JSON.stringify({ name: '${{ var.NAME }}', volumes: { data: null }, services });
  return client.run(...line.split(' '), `--var=NAME=${name}`);
}

test('an application is applied, listed, stopped, started and removed as a whole', async () => {
  const list = async (line: string, field = 'name') =>
    JSON.parse((await run(`${line} --json`)).stdout).map(
      (one: Record<string, string>) => one[field],
    );
  const succeeds = { exitCode: 0 };
  ask('volume.create', { name: 'db-own-0', sizeMiB: 1 });
  for (const command of ['plan', 'apply'])
    expect(await runApplication(`service ${command} -`, 'shop')).toMatchObject({
      exitCode: 2,
      stderr: expect.stringContaining(
        'shop-db would start without the data in the volume db-own-0',
      ),
    });
  const first = await runApplication('service apply --empty-volumes -', 'shop');
  expect(first, first.stderr).toMatchObject(succeeds);
  expect(first.stderr).toContain(', and web stays');
  const renamed = { pg: { command: 'true', volumes: [{ name: 'own', sizeMiB: 1 }] } };
  client.stdin = JSON.stringify({ name: 'shop', services: renamed });
  expect((await client.run('service', 'apply', '-')).stderr).toContain(
    'shop-pg would start without the data in the volume shop-db-own-0',
  );
  expect((await runApplication('service apply -', 'moved')).stderr).toContain(
    'moved would start without the data of the application shop',
  );
  expect(await runApplication('service apply --empty-volumes -', '1', ['db'])).toMatchObject(
    succeeds,
  );
  expect((await runApplication('service apply -', 'shop', ['db'])).stderr).toContain(
    'shop-web is no longer in the file',
  );
  expect(await list('service ls -a shop')).toEqual(['shop-db', 'shop-web']);

  await run('service rm --file -', { name: '1-db' });
  await runApplication('service stop --file -', 'shop', ['db']);
  expect(await list('service ls', 'state')).toEqual(['healthy', 'stopped', 'stopped', 'healthy']);
  expect(await run('service restart -a shop')).toMatchObject(succeeds);
  expect(await list('service ls -a shop', 'state')).toEqual(['healthy', 'healthy']);

  for (const wrong of ['web --volumes', '-a shop --volumes -d', 'web -a shop'])
    expect(await run(`service rm ${wrong}`)).toMatchObject({ exitCode: 2 });
  expect(await run('service rm -a shop')).toMatchObject(succeeds);
  expect(await run('service rm -a 1 --volumes')).toMatchObject(succeeds);
  expect(await list('volume ls')).toEqual(['db-own-0', 'shop-data', 'shop-db-own-0']);
  ask('task.submit', {
    name: 'copy',
    command: 'sleep 5',
    resources: web.resources,
    volumes: [{ name: 'shop-data' }],
  });
  expect(await run('service rm -a shop --volumes')).toMatchObject({
    exitCode: 1,
    stdout: 'Deleted shop-db-own-0\n',
    stderr: expect.stringContaining('shop-data is kept'),
  });
  cluster.run(10_000);
  expect(await run('service rm -a shop --volumes')).toMatchObject(succeeds);
  expect([await list('service ls'), await list('volume ls')]).toEqual([['web'], ['db-own-0']]);
  expect((await run('service rm -a shop')).stderr).toContain('no service of the application shop');
});

test("an operator's file reaches another user's application only with --owner", async () => {
  ask('user.add', { name: 'ada' });
  ask('as.ada.service.apply', { ...web, name: 'shop-db', application: 'shop', count: 0 });
  for (const line of ['apply -', 'plan -', 'stop --file -', 'rm --volumes --file -'])
    expect((await runApplication(`service ${line}`, 'shop')).stderr).toContain('add --owner ada');
  expect((await runApplication('service apply --owner ada -', 'blog')).stderr).toContain(
    'ada has no application blog',
  );
  expect(ask('service.status', { name: 'shop-db' })).toMatchObject({
    version: 1,
    state: 'healthy',
  });
  await runApplication('service apply --detach --owner ada -', 'shop');
  expect(ask('service.status', { name: 'shop-web' }).owner).toBe('ada');
});
