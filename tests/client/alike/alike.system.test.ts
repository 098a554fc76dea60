/**
 * One table of cases for all three clients. Two clusters run: `trial` in the clients' directory,
 * from `mesozoo up`, and `prod`, which only a context or a variable names.
 */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'nats';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { getCurrentAccount } from '#runtime/auth/current-account.ts';
import { type Connection, connectCluster } from '#runtime/nats/client-connection.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { startCluster, type TestCluster } from '#tests/cluster/harness.ts';
import { reserveLowPortOffset, reservePort } from '#tests/support/nats-server.ts';
import { clients, type Outcome, type Place, runCommand, type Step } from './clients.ts';

vi.setConfig({ testTimeout: 240_000, hookTimeout: 240_000 });
const PATIENT = { timeout: 120_000, interval: 200 };
const TRUE = { step: 'submit', command: 'true' } as const;

const home = mkdtempSync(join(tmpdir(), 'mesozoo-alike-'));
const baseEnv = { PATH: process.env.PATH, HOME: home, PYTHONPYCACHEPREFIX: join(home, 'cache') };
let prod: TestCluster;
let ada: Connection;
let trial: Connection;
let trialUrl: string;
let releasePorts: () => void;

beforeAll(async () => {
  const { offset, release } = await reserveLowPortOffset(1, [4222, 5050, 5051]);
  [trialUrl, releasePorts] = [`nats://127.0.0.1:${4222 + offset}`, release];
  mkdirSync(join(home, '.mesozoo'));
  const up = `up --detach --no-example --coords 1 --masters 1 --port-offset ${offset}`;
  const started = await runCommand(up.split(' '), { cwd: home, env: baseEnv });
  expect(started.exitCode, started.stderr).toBe(0);
  trial = await connectCluster({ url: trialUrl, cluster: 'mz' });
  prod = await startCluster({ coords: 1, agents: 1, auth: 'required', closesSessions: true });
  ada = await prod.connectAs('ada', getCurrentAccount());
});
afterAll(async () => {
  await trial?.close();
  await Promise.all([prod?.stop(), runCommand(['down'], { cwd: home, env: baseEnv })]);
  releasePorts();
  rmSync(home, { recursive: true, force: true });
});

/** Returns a place whose configuration file has the context `prod`, with these changes. */
function configure(
  changes: object = {},
  top: object = { current: 'prod' },
  env: object = {},
): Place {
  const directory = mkdtempSync(join(home, 'config-'));
  const contexts = { prod: { nats: prod.natsUrl, ...ada.login, ...changes } };
  mkdirSync(join(directory, 'mesozoo'));
  const file = join(directory, 'mesozoo/config.json');
  writeFileSync(file, JSON.stringify({ ...top, contexts }), { mode: 0o600 });
  return { cwd: home, env: { ...baseEnv, XDG_CONFIG_HOME: directory, ...env } };
}

const createDirectory = () => mkdtempSync(join(home, 'work-'));
const getTask = (taskId: string, { call } = ada) => call('task.get', { taskId });

describe.each(Object.entries(clients))('%s', (_, client) => {
  const succeed = async (step: Step, place = configure()) => {
    const { value, message } = await client(step, place);
    expect(value, message).toBeDefined();
    return value!;
  };
  /** A failure is one message, and no trace of a library. */
  const expectFailure = (outcome: Outcome, code: string, exitCode: number, message: RegExp) => {
    expect(outcome).toMatchObject('code' in outcome ? { code } : { exitCode });
    expect(outcome.message).toMatch(message);
    expect(outcome.stderr).not.toMatch(/Traceback|\n {4}at /);
  };

  test.each<[string, 'prod' | 'trial', () => Place, string?]>([
    ['the directory has one', 'trial', () => configure({}, {})],
    ['a context is current', 'prod', () => configure()],
    ['MESOZOO_CONTEXT is set', 'prod', () => configure({}, {}, { MESOZOO_CONTEXT: 'prod' })],
    [
      'MESOZOO_NATS overrides it',
      'trial',
      () => configure({}, undefined, { MESOZOO_NATS: trialUrl }),
    ],
    [
      'an argument overrides that',
      'prod',
      () => configure({}, {}, { MESOZOO_NATS: trialUrl }),
      'prod',
    ],
  ])('finds the cluster and the login if %s', async (_, expected, createPlace, context) => {
    const taskId = await succeed({ ...TRUE, held: true, context }, createPlace());
    const { owner } = await getTask(taskId, { prod: ada, trial }[expected]);
    expect(owner).toBe({ prod: 'ada', trial: 'local' }[expected]);
  });

  test.each<[string, RegExp, () => Place]>([
    ['is unknown', /no context "nope".*prod/, () => configure({}, { current: 'nope' })],
    [
      'has a misspelled key',
      /unknown key "contexts.prod.clutser"/,
      () => configure({ clutser: 'mz' }),
    ],
    ['is empty', /"current"/, () => configure({}, { current: '' })],
    ['lacks a password', /set together/, () => configure({ password: undefined })],
    ['names a missing file', /ca\.pem cannot be read/, () => configure({ tls: { ca: 'ca.pem' } })],
  ])('refuses a context that %s', async (_, message, createPlace) => {
    expectFailure(await client(TRUE, createPlace()), 'BAD_ARGUMENT', 2, message);
  });

  test('reports a wrong password', async () => {
    const outcome = await client(TRUE, configure({ password: `u_${'0'.repeat(40)}` }));
    expectFailure(outcome, 'AUTH_FAILED', 1, /rejected the user ada: .*the password has changed/);
  });

  test('reports a stopped cluster', async () => {
    const MESOZOO_NATS = `nats://127.0.0.1:${await reservePort()}`;
    const outcome = await client(TRUE, configure({}, {}, { MESOZOO_NATS }));
    expectFailure(outcome, 'UNAVAILABLE', 3, /No cluster answers at .*"mesozoo up"/);
  });

  test('takes numbers, ids and elements', async () => {
    const taskId = await succeed({ step: 'submit', command: 'echo $MESOZOO_INDEX', array: '1-2' });
    const { number } = await getTask(taskId);
    for (const task of [number, String(number), taskId, `${number}_2`])
      expect(await succeed({ step: 'wait', task })).toBe('TASK_FINISHED');
    expect(await succeed({ step: 'output', task: `${number}_2` })).toBe('2\n');
    const unknown = await client({ step: 'wait', task: 999_999 }, configure());
    expectFailure(unknown, 'NO_TASK', 1, /999999/);
  });

  test('ends a wait at its timeout, without flooding the master', async () => {
    const { number } = await getTask(await succeed({ ...TRUE, held: true }));
    const pass = new DataDirectory(prod.directory).loadSecrets().master;
    const listener = await connect({ servers: prod.natsUrl, user: 'master', pass });
    onTestFinished(() => listener.close());
    const requests = listener.subscribe('mz.as.ada.task.*', { callback: () => undefined });
    await listener.flush();
    const outcome = await client({ step: 'wait', task: number, seconds: 2 }, configure());
    expectFailure(outcome, 'TIMEOUT', 124, /ended|timed out/);
    expect(requests.getReceived()).toBeGreaterThan(0);
    expect(requests.getReceived()).toBeLessThan(20);
    await succeed({ step: 'kill', task: number });
    expect(await succeed({ step: 'wait', task: number })).toBe('TASK_KILLED');
  });

  test.each([
    ['can be written', createDirectory],
    ['is read-only, even for root', () => '/sys/kernel'],
  ])('runs in a directory that %s, and leaves no marker', async (_, getDirectory) => {
    const place = { ...configure({}, undefined, { WHO: 'ada' }), cwd: getDirectory() };
    const task = await succeed({ step: 'submit', command: 'echo $WHO $PWD', here: true }, place);
    expect(await succeed({ step: 'wait', task })).toBe('TASK_FINISHED');
    expect(await succeed({ step: 'output', task })).toBe(`ada ${place.cwd}\n`);
    expect(readdirSync(place.cwd).filter((name) => name.startsWith('.mesozoo'))).toEqual([]);
  });

  test('leaves the marker for an agent that is away', async () => {
    const cwd = createDirectory();
    await prod.kill('agent-1');
    const submitted = succeed({ ...TRUE, here: true }, { ...configure(), cwd });
    const task = await submitted.finally(() => prod.start('agent-1'));
    // The agent removes it minutes after it has seen it.
    expect(readdirSync(cwd)).toEqual([expect.stringMatching(/^\.mesozoo-/)]);
    expect(await succeed({ step: 'wait', task })).toBe('TASK_FINISHED');
  });

  test('submits once, and waits, through a failover', async () => {
    const cwd = createDirectory();
    const command = `echo >>${cwd}/runs; until [ -e ${cwd}/go ]; do sleep 0.2; done`;
    const waited = succeed({ step: 'wait', task: await succeed({ step: 'submit', command }) });
    await expect.poll(() => readdirSync(cwd), PATIENT).toEqual(['runs']);
    const leader = await prod.leadingMaster();
    // A frozen leader takes requests, and never answers them.
    prod.signal(leader, 'SIGSTOP');
    const task = await succeed({ step: 'submit', command: `mktemp -p ${cwd}; touch ${cwd}/go` });
    prod.signal(leader, 'SIGKILL');
    expect([await waited, await succeed({ step: 'wait', task })]).toEqual([
      'TASK_FINISHED',
      'TASK_FINISHED',
    ]);
    expect(readdirSync(cwd)).toHaveLength(3);
    await prod.waitUntilHealthy();
  });

  test("sends a request near the master's limit, and refuses those beyond it or NATS'", async () => {
    const place = { ...configure(), cwd: createDirectory() };
    const submit = (fileBytes: number) => client({ ...TRUE, held: true, fileBytes }, place);
    expect(await submit(510 * 1024)).toHaveProperty('value');
    for (const bytes of [512 * 1024, 1024 * 1024 - 150, 1024 * 1024])
      expectFailure(await submit(bytes), 'PAYLOAD_TOO_LARGE', 2, /bytes|KiB/);
  });
});
