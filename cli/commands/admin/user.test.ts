/** Requests and output of `mesozoo user`, `grant`, `revoke` and `audit`. */
import { describe, expect, test } from 'vitest';
import { FakeCluster } from '../../testing/fake-cluster.ts';

const cells = (stdout: string) => stdout.split('\n').map((line) => line.split(/ {2,}/).join('|'));
const ada = {
  name: 'ada',
  account: 'ada',
  groups: ['lab'],
  isOperator: false,
  grants: [
    { to: '@everybody', right: 'submit' },
    { to: '@lab', right: 'manage', role: 'lab' },
  ],
};

test("user add prints a new user's password, and sends only the given fields", async () => {
  const cluster = new FakeCluster();
  cluster.replies['user.add'] = () => ({ ...ada, password: 'u_1' });
  expect(cells((await cluster.run('user', 'add', 'ada', '--group', 'lab')).stdout)).toEqual([
    'USER|RUNS AS|GROUPS|PERMISSIONS',
    'ada|ada|lab|submit, manage in lab',
    '',
    'Password, for NATS and HTTP: u_1',
    '',
  ]);
  expect((await cluster.run('user', 'add', 'ada')).stderr).toMatch(
    /account "ada", which must exist/,
  );
  await cluster.run('user', 'add', 'ada', '--no-group');
  expect(cluster.requests.map(({ request }) => request)).toEqual([
    { name: 'ada', groups: ['lab'] },
    { name: 'ada' },
    { name: 'ada', groups: [] },
  ]);
});

test('user ls reads all pages', async () => {
  const cluster = new FakeCluster();
  cluster.replies['user.list'] = ({ after }) =>
    after === undefined
      ? { users: [ada], more: true }
      : { users: [{ name: 'local', groups: [], grants: [{ right: 'operate' }] }], more: false };
  expect(cells((await cluster.run('user', 'ls')).stdout)[2]).toBe('local|root|-|operate');
});

test('revoke reports remaining permissions; grant without a permission sends no request', async () => {
  const cluster = new FakeCluster();
  cluster.replies['user.revoke'] = (grant) => ({ ...grant, notes: ['ada may still submit'] });
  expect(await cluster.run('revoke', 'ada', 'submit', '--role', 'lab')).toMatchObject({
    stdout: 'Revoked from ada: submit in lab\n',
    stderr: expect.stringContaining('ada may still submit'),
  });
  expect((await cluster.run('grant', 'ada')).exitCode).toBe(2);
  expect(cluster.requests).toHaveLength(1);
});

test('audit shows the newest last, over several pages', async () => {
  const cluster = new FakeCluster();
  const entry = { atMs: 0, user: 'ada', from: 'NATS pc', action: 'task.kill', targets: ['a', 'b'] };
  cluster.replies['user.audit'] = ({ before }) =>
    before === undefined
      ? { entries: [{ ...entry, id: 9, count: 1, denied: 'no' }], more: true }
      : { entries: [{ ...entry, id: 4, count: 7 }], more: true };
  expect(cells((await cluster.run('audit', '--last', '2')).stdout)).toEqual([
    'TIME|USER|FROM|ACTION|TARGETS',
    '1970-01-01 00:00:00|ada|NATS pc|task.kill ×7|a, b',
    '1970-01-01 00:00:00|ada|NATS pc|task.kill|a, b (denied)',
    '',
  ]);
});

test('user nats-config lists the system logins and every user, with per-user subjects', async () => {
  const cluster = new FakeCluster();
  cluster.replies['user.list'] = () => ({ users: [ada, { name: 'local' }], more: false });
  cluster.replies['user.password'] = ({ name }) => ({ name, password: `u_${name}` });
  const { stdout } = await cluster.run('user', 'nats-config');
  const logins = [...stdout.matchAll(/user: "(.*)"\s+password: (.*)/g)];
  expect(logins.map(([, user]) => user)).toEqual(['coord', 'master', 'agent', 'client', 'ada']);
  expect(logins[4]![2]).toBe('"u_ada"');
  expect(stdout).toContain('"mz.as.ada.task.*"');
});

describe('user login', () => {
  const authority = '-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n';
  function createCluster(url?: string, next?: object) {
    const cluster = new FakeCluster();
    cluster.replies['user.password'] = ({ name }) => ({ name, password: 'u_1', next });
    cluster.replies['host.list'] = () => ({ hosts: [], outside: url && { url, authority } });
    return cluster;
  }

  test('prints all servers, the CA and the password', async () => {
    const cluster = createCluster('tls://a:4223,tls://[fd00::2]:4223');
    const nats = 'tls://ci:u_1@a:4223,tls://ci:u_1@[fd00::2]:4223';
    expect((await cluster.run('user', 'login', 'ci')).stdout).toBe(
      `export MESOZOO_NATS='${nats}'\nexport MESOZOO_CA='MIIB'\n`,
    );
    const { stdout } = await cluster.run('user', 'login', 'ci', '--json');
    expect(JSON.parse(stdout)).toEqual({ MESOZOO_NATS: nats, MESOZOO_CA: 'MIIB' });
  });

  test('prints the login that outlasts a prepared rotation', async () => {
    const cluster = createCluster('tls://a:4223', { user: '3f~ci', password: 'u_2' });
    expect((await cluster.run('user', 'login', 'ci')).stdout).toContain('//3f~ci:u_2@a:4223');
  });

  test("prints the address that it was given for the user's own NATS", async () => {
    const { stdout } = await createCluster().run('user', 'login', 'ci', '--nats', 'nats://a:4222');
    expect(stdout).toBe("export MESOZOO_NATS='nats://ci:u_1@a:4222'\n");
  });

  test.each([undefined, 'tls://127.0.0.1:4223,tls://[::1]:4323'])(
    'prints no login that no other machine could use (%s)',
    async (url) => {
      expect(await createCluster(url).run('user', 'login', 'ci')).toMatchObject({
        stdout: '',
        stderr: expect.stringMatching(/only on loopback.*mesozoo host invite/),
      });
    },
  );
});
