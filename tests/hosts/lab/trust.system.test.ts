/** Logins, messages and `doctor` on joined hosts. The tests build on each other. */
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import type { HostReplies } from '#protocol/cluster/host-api.ts';
import { type Account, GROUP_ID } from './accounts.ts';
import { DATA, type LabHost } from './host.ts';
import { Lab } from './lab.ts';
import { quote } from './shell.ts';

vi.setConfig({ testTimeout: 400_000, hookTimeout: 400_000 });
const patiently = { timeout: 120_000, interval: 500 };
const SMALL = '--mem 300';
const REJECTED = 'Authorization Violation';

let lab: Lab;
let head: LabHost;
let desk: LabHost;

/** Returns the output of a script that must fail without misleading its reader. */
async function fail(host: LabHost, script: string, account: Account): Promise<string> {
  const { code, all } = await host.run(script, account);
  expect(code, all).toBeGreaterThan(0);
  if (host !== head) expect(all).not.toContain('4222');
  expect(all).not.toMatch(/npm start|start one/);
  return all;
}

const readLogin = async (host: LabHost, account: Account) =>
  JSON.parse(await host.runOk('mesozoo whoami --credentials --json', account));

/** Speaks NATS' protocol, because a host that keeps a login need not use our commands. */
function sendAs({ user, password }: Record<string, string>, lines = ''): Promise<string> {
  const text = `CONNECT ${JSON.stringify({ user, pass: password })}\r\n${lines}PING\r\n`;
  const program = `const socket = net.connect(4223, 'head').once('data', () =>
    tls.connect({ socket, rejectUnauthorized: false })
      .on('data', (reply) => (console.log(String(reply)), reply.includes('PONG') && process.exit()))
      .write(${JSON.stringify(text)}))`;
  return desk.runOk(`node -e ${quote(program)}`);
}

async function listTrusted(): Promise<string[]> {
  const { hosts }: HostReplies['list'] = JSON.parse(await head.runOk('mesozoo host ls --json'));
  return hosts.filter((host) => host.trustAccounts).map(({ name }) => name);
}

beforeAll(async () => {
  lab = await Lab.open();
  head = await lab.startCluster('--coords 1 --masters 1');
  desk = await lab.addHost('desk');
  await lab.join(desk, '--trust-accounts');
});
afterAll(() => lab.close());

test('colleagues and their jobs submit on a trusted host', async () => {
  expect(await listTrusted()).toEqual(['head', 'desk']);
  expect(await desk.runOk(`srun ${SMALL} -w desk id -un`, 'cy@ad.example.org')).toBe(
    'cy@ad.example.org',
  );
  const job = `squeue -h -o %u && sbatch ${SMALL} -o next --wrap 'id -un'`;
  await head.runOk(`sbatch ${SMALL} -W -w desk -o first --wrap ${quote(job)}`, 'ada');
  await expect.poll(() => head.runOk('cat next', 'ada'), patiently).toBe('ada');
  expect(await desk.runOk('mesozoo doctor')).toContain('its agent is registered');
});

test('a command outlasts a rotation of the secrets', async () => {
  const script = 'touch rotating; until [ -e rotated ]; do sleep 1; done; mesozoo whoami';
  const running = desk.runOk(`mesozoo submit ${SMALL} --on desk -- '${script}'`, 'ada', 300_000);
  await expect.poll(() => head.runOk('ls', 'ada'), patiently).toContain('rotating');
  await head.runOk('mesozoo rotate');
  await head.runOk('touch rotated', 'ada');
  expect(await running).toBe('ada');
});

test('an account that is no valid user name logs in as the user that has it', async () => {
  const whoami = `setpriv --reuid 3000000000 --regid ${GROUP_ID} --clear-groups env -C / HOME=/ mesozoo whoami`;
  for (const host of [head, desk])
    await host.runOk(
      `echo 'LAB\\dee:*:3000000000:${GROUP_ID}::/:/bin/sh' >>/run/extrausers/passwd`,
    );
  expect(await fail(desk, whoami, 'root')).toContain("user add NAME --account 'LAB\\dee'");
  await head.runOk("mesozoo user add dee --account 'LAB\\dee'");
  for (const host of [head, desk]) expect(await host.runOk(whoami)).toBe('dee');
});

test('the server refuses root, other users, and a name that is a system account there', async () => {
  expect(await fail(desk, 'squeue', 'root')).toContain('the system account root');
  expect(await fail(desk, 'MESOZOO_OWNER=ada squeue', 'bob')).toContain('has the account ada');
  await head.runOk('useradd --system backups');
  await desk.runOk('useradd backups');
  expect(await fail(desk, 'cd /; runuser -u backups squeue', 'root')).toContain('system account');
  expect(await head.runOk('mesozoo user ls')).not.toContain('backups');
});

test("the host can neither ask for a user's password nor overhear it", async () => {
  const login = await readLogin(desk, 'ada');
  expect(login.password).not.toBe(await head.runOk('mesozoo user password ada'));
  expect(await sendAs(login, 'PUB mz.as.ada.user.get 0\r\n\r\n')).not.toContain('Violation');
  for (const lines of ['PUB mz.as.ada.user.password 0\r\n\r\n', 'SUB _MZ_INBOX.user.ada.> 1\r\n'])
    expect(await sendAs(login, lines)).toContain('Permissions Violation');
});

test.each([
  ['operate', 'is an operator'],
  ['docker', 'amounts to root'],
])('granting %s ends the login that the host has', async (right, reason) => {
  const login = await readLogin(desk, 'bob');
  await head.runOk(`mesozoo grant bob ${right}`);
  await expect.poll(() => sendAs(login), patiently).toContain(REJECTED);
  expect(await fail(desk, 'squeue', 'bob')).toContain(reason);
  await head.runOk(`mesozoo revoke bob ${right}`);
  await expect.poll(() => sendAs(login), patiently).toContain('PONG');
});

test('a withdrawal ends connections and logins for good, and commands say how to log in', async () => {
  const login = await readLogin(desk, 'ada');
  const waiting = fail(desk, `mesozoo submit ${SMALL} -- 'touch started; sleep 1000'`, 'ada');
  await expect.poll(() => head.runOk('ls', 'ada'), patiently).toContain('started');
  await head.runOk('mesozoo host invite --host desk --no-trust-accounts');
  await waiting;
  await head.runOk('scancel -u ada');
  expect(await listTrusted()).toEqual(['head']);
  const advice = /desk, belongs to the cluster of head .*--trust-accounts.*ssh 10\.19\.0\.1 /;
  expect(await fail(desk, 'squeue', 'ada')).toMatch(advice);
  const inJob = await fail(head, `srun ${SMALL} -w desk sbatch --wrap true`, 'ada');
  expect(inJob).toMatch(advice);
  expect(inJob).not.toContain('4222');
  for (const account of ['root', 'ada'] as const) await desk.runOk('mesozoo doctor', account);
  await head.runOk('mesozoo doctor', 'ada');

  const grant = 'mesozoo host invite --host desk --trust-accounts';
  expect(await fail(head, grant, 'ada')).toContain('not an operator');
  expect((await head.run(grant)).all).toContain('can act as any ordinary user');
  expect(await desk.runOk('mesozoo whoami', 'ada')).toBe('ada');
  expect(await sendAs(login)).toContain(REJECTED);
  expect(await head.runOk('mesozoo audit')).toMatch(/host\.trust .*name=desk trustAccounts=false/);
});

test('a name service that is down or hangs delays only its own accounts', async () => {
  onTestFinished(() => {
    desk.stopAccounts();
    for (const host of [head, desk]) host.startAccounts();
  });
  head.stopAccounts();
  // The commands keep a sound copy, because no shell starts while its name service hangs.
  const commands =
    'mount --bind /run/sound /run/extrausers; runuser -u ada mesozoo whoami & sleep 1; mesozoo whoami; wait $!';
  const script = `cd /run; cp -a extrausers sound; rm extrausers/passwd; mkfifo -m 644 extrausers/passwd
    unshare --mount sh -c '${commands}'`;
  const [down, hung] = await Promise.all([
    fail(head, 'mesozoo whoami', 'ada'),
    fail(desk, script, 'root'),
  ]);
  expect(down).toMatch(/name service may be down; try again/);
  expect(hung).toContain('the system account root');
  expect(hung).toMatch(/name service of desk does not answer: try again/);
});

test('while the host is stopped, people are told so and a task waits', async () => {
  await desk.runOk('mesozoo down');
  const inTask = desk.runOk('MESOZOO_OWNER=ada mesozoo whoami', 'ada');
  expect(await fail(desk, 'squeue', 'ada')).toMatch(/cluster of head .* not running here/);
  expect(await fail(desk, 'mesozoo doctor', 'ada')).toContain('its agent does not answer');
  await desk.runOk(`mesozoo up --detach --data ${DATA}`);
  expect(await inTask).toBe('ada');
});

test('doctor fails on a host that is cut off', async () => {
  await desk.disconnect();
  await expect
    .poll(() => fail(desk, 'mesozoo doctor', 'root'), patiently)
    .toContain('no master has admitted its agent');
  await desk.reconnect();
});

test('accounts log in without the first host, and a leave meanwhile ends the logins there too', async () => {
  const servers = [await lab.addHost('second'), await lab.addHost('third')] as const;
  for (const host of servers) await lab.join(host, '--coord --master');
  const login = await readLogin(desk, 'ada');
  await head.cutPower();
  for (const host of [...servers, desk])
    await expect.poll(() => host.runOk('mesozoo whoami', 'bob'), patiently).toBe('bob');
  expect(await desk.runOk(`srun ${SMALL} -w second hostname`, 'ada')).toBe('second');
  await servers[0].runOk('mesozoo leave desk --now');
  await head.boot();
  expect(await vi.waitFor(() => sendAs(login), patiently)).toContain(REJECTED);
});
