/**
 * Two joined machines on a real cluster: `far` runs a real agent, and `evil` tries everything with its permissions and its
 * key. What the leader makes of what NATS lets through: actors/master/relay/joined-hosts.test.ts.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { connect, type NatsConnection } from 'nats';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { deriveHostSecret, Seal } from '../../actors/shared/auth/seal.ts';
import { agentPermissions } from '../../protocol/nats/agent-permissions.ts';
import { subjectTable } from '../../protocol/nats/subject-table.ts';
import { inboxOfMachine } from '../../protocol/nats/subjects.ts';
import type { FileAccess } from '../../protocol/tasks/spec/task-files.ts';
import { buildServerCommand } from '../../supervisor/children/server-command.ts';
import { DataDirectory } from '../../supervisor/config/data-directory.ts';
import { freePort } from '../support/nats-server.ts';
import { commandsOn } from './command-run.ts';
import { ask, pause, startCluster, type TestCluster } from './harness.ts';

let cluster: TestCluster;
let far: ChildProcess;
let farId: string;
let farPort: number;
let client: NatsConnection;
let evil: NatsConnection;
let evilSeal: Seal;
/** By the server: `publish mz.task.submit`. */
const refused = new Set<string>();
const { mesozoo } = commandsOn(() => cluster.natsUrl);
const ON_FAR = ['--no-cwd', '--constraint', 'hostname=far'];
const ELSEWHERE = ['--no-cwd', '--constraint', 'hostname!=far'];

beforeAll(async () => {
  cluster = await startCluster({ coords: 1, masters: 1, agents: 1, pages: true });
  const { system } = new DataDirectory(cluster.directory).secrets();
  const logins = ['far', 'evil'].map((user) => ({
    user,
    password: `p_${user}`,
    permissions: agentPermissions('mz', user),
  }));
  await cluster.configureNats('machines', { logins });
  evil = await eventually(() =>
    connect({
      servers: cluster.natsUrl,
      user: 'evil',
      pass: 'p_evil',
      inboxPrefix: inboxOfMachine('evil'),
    }).catch(() => undefined),
  );
  evilSeal = new Seal(deriveHostSecret(system, 'evil'));
  void (async () => {
    for await (const { permissionContext: what } of evil.status())
      if (what !== undefined) refused.add(`${what.operation} ${what.subject}`);
  })();
  farPort = await freePort();
  const [program, ...args] = buildServerCommand('agent');
  far = spawn(program!, args, {
    stdio: 'ignore',
    env: {
      PATH: process.env.PATH,
      MESOZOO_NATS: cluster.natsUrl,
      MESOZOO_AGENT_SECRET: 'p_far',
      MESOZOO_MACHINE: 'far',
      MESOZOO_MACHINE_SECRET: deriveHostSecret(system, 'far'),
      MESOZOO_DATA: join(cluster.directory, 'far'),
      MESOZOO_HOSTNAME: 'far',
      MESOZOO_PORT: String(farPort),
      MESOZOO_HTTP_ANONYMOUS: 'none',
      MESOZOO_TASKS_AT_STOP: 'end',
    },
  });
  client = await cluster.client();
  farId = await eventually(async () => {
    const { agents } = await cluster.untilWell();
    return agents.find(({ agentId, state }) => /^far-/.test(agentId) && state === 'active')
      ?.agentId;
  });
}, 120_000);
afterAll(async () => {
  far.kill();
  await Promise.all([once(far, 'exit'), evil.close()]);
  await cluster.stop();
});

async function eventually<Found>(look: () => Promise<Found | undefined>): Promise<Found> {
  for (;;) {
    const found = await look();
    if (found !== undefined) return found;
    await pause(50);
  }
}

async function outputOf(input: string, ...args: string[]): Promise<string> {
  const run = mesozoo('pipe', ...args);
  run.child.stdin!.end(input);
  expect(await run.exit, run.output).toBe(0);
  return run.output;
}

/** The server answers a flush after everything that came before it, refusals included. */
async function allowedOf(operation: 'publish' | 'subscription', subjects: readonly string[]) {
  for (const subject of subjects)
    if (operation === 'publish') evil.publish(subject, '{}');
    else evil.subscribe(subject, { callback: () => undefined });
  await evil.flush();
  await pause(0);
  return subjects.filter((subject) => !refused.has(`${operation} ${subject}`));
}

const wholeTable = subjectTable
  .map(({ pattern }) => pattern.replaceAll('*', 'far').replace('>', 'x'))
  .flatMap((subject) => [`mz.${subject}`, `mz.as.ada.${subject}`]);
const inboxes = ['_INBOX.c', '_MZ_INBOX.master.c', '_MZ_INBOX.coord.c', '_MZ_INBOX.agent.c']
  .concat('_MZ_INBOX.user.ada.c', '_MZ_INBOX.machine.far.c')
  .flatMap((inbox) => [`${inbox}.1`, `${inbox}.token.1`, `${inbox}.at.far.token.1`]);

describe('the agent of a joined machine', { timeout: 120_000 }, () => {
  it('runs a task with its environment, input and live output', async () => {
    const line = ['--export', 'A=sealed', '--', 'sleep 0.5; cat; echo $A $HOSTNAME'];
    expect(await outputOf('typed\n', 'submit', ...ON_FAR, ...line)).toContain('typed\nsealed far');
  });

  it('gives files to other agents, and gets theirs', async () => {
    const step = (name: string, where: string[], ...more: string[]) =>
      outputOf('', 'submit', '-n', name, ...where, '--makes', name, ...more);
    await step('a', ELSEWHERE, '--', 'echo 1 >a');
    await step('b', ON_FAR, '--depends-on', 'a', '--', '(cat a; echo 2) >b');
    expect(await step('c', ELSEWHERE, '--depends-on', 'b', '--', 'tee c <b')).toContain('1\n2\n');
    expect(await outputOf('', 'cp', 'b:b', '-')).toBe('1\n2\n');
  });

  it('answers exec and log-level, and has its znode', async () => {
    await outputOf('', 'submit', '-d', '-n', 'long', ...ON_FAR, '--', 'sleep 600');
    expect(await outputOf('in\n', 'exec', '-i', 'long', '--', 'cat')).toContain('in\n');
    expect(await outputOf('', 'log-level')).toContain('far');
    const path = `/mesozoo/agents/${farId}`;
    const data = await eventually(async () => (await ask(client, 'mz.znode.get', { path })).data);
    expect(JSON.parse(data as string)).toMatchObject({ hostname: 'far', state: 'registered' });
  });

  it('asks the leader who is at its HTTP port', async () => {
    const { password } = await ask(client, 'mz.user.add', { name: 'ada' });
    const stateFor = (login: string) =>
      fetch(`http://127.0.0.1:${farPort}/state`, {
        headers: { Authorization: `Basic ${btoa(login)}` },
      });
    expect((await stateFor(`ada:u_${'0'.repeat(40)}`)).status).toBe(401);
    expect(await (await stateFor(`ada:${password}`)).json()).toMatchObject({ frameworks: [] });
    await ask(client, 'mz.user.grant', { to: 'ada', right: 'operate' });
    expect(await (await stateFor(`ada:${password}`)).json()).toMatchObject({ frameworks: [{}] });
  });
});

describe('a hostile one', { timeout: 120_000 }, () => {
  it('publishes on no subject of the table but to ask for files, inputs and open znodes', async () => {
    expect(await allowedOf('publish', [...wholeTable, '$SRV.PING'])).toEqual([
      ...['mz.task.at.far', 'mz.task.at.far.far', 'mz.znode.get', 'mz.agent.ask.far'],
    ]);
  });

  it('hears nothing but who leads, and requests to all processes', async () => {
    const wide = ['>', 'mz.>', 'mz.agent.to.*', 'mz.agent.to.*.*', 'mz.task.at.*.*', '_MZ_INBOX.>'];
    expect(await allowedOf('subscription', [...wholeTable, ...inboxes, ...wide])).toEqual([
      ...['mz.log.level', 'mz.inspect.start', 'mz.agent.all'],
    ]);
  });

  it('publishes into no inbox but where it is expected', async () => {
    const expected = ['_INBOX.c.at.evil.token.1', '_MZ_INBOX.user.ada.c.at.evil.token.1'];
    expect(await allowedOf('publish', [...inboxes, ...expected])).toEqual(expected);
  });

  it('gains no subject by being asked', async () => {
    const asked = evil.subscribe('mz.task.at.evil.token', { max: 1 });
    await evil.flush();
    client.publish('mz.task.at.evil.token', '{}', { reply: '_INBOX.chosen' });
    for await (const _ of asked) expect(await allowedOf('publish', ['_INBOX.chosen'])).toEqual([]);
  });

  it("reads another agent's files with a grant of the leader, and with none of its own", async () => {
    const { taskId } = await ask(client, 'mz.task.submit', {
      name: 'victim',
      command: 'echo mine >f',
      constraints: [{ attribute: 'hostname', equals: 'far' }],
    });
    await ask(client, 'mz.task.wait', { taskIds: [taskId] });
    const access = (await ask(client, 'mz.task.files', { taskId })) as unknown as FileAccess;
    const read = async (grant: string) => {
      const reply = `${inboxOfMachine('evil')}.c.at.far.${grant.slice(0, 8)}`;
      const answers = evil.subscribe(reply, { max: 1 });
      evil.publish(access.subject, JSON.stringify({ do: 'read', path: 'f', grant }), { reply });
      for await (const answer of answers) return answer.json();
    };
    const granted = JSON.parse(Buffer.from(access.grant, 'base64url').subarray(32).toString());
    expect(await read(evilSeal.sign(granted))).toMatchObject({ error: { code: 'AUTH_FAILED' } });
    expect(await read(access.grant)).toMatchObject({ data: 'mine\n' });
    expect(await ask(evil, 'mz.agent.ask.inputs', { taskId })).toMatchObject({
      error: { code: 'NO_AUTH' },
    });
  });
});
