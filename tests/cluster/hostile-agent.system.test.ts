/**
 * Isolation of joined hosts on a real cluster: `far` runs a real agent, and `evil` tries to abuse
 * its NATS permissions and its key. actors/master/relay/joined-hosts.test.ts tests how the leader
 * handles the messages that NATS lets through.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { connect, type NatsConnection } from 'nats';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { deriveHostSecret, Seal } from '#actors/shared/auth/seal.ts';
import { agentPermissions } from '#protocol/nats/agent-permissions.ts';
import { subjectTable } from '#protocol/nats/subject-table.ts';
import { hostInboxPrefix } from '#protocol/nats/subjects.ts';
import type { FileAccess } from '#protocol/tasks/spec/task-files.ts';
import { buildServerCommand } from '#supervisor/children/server-command.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { reservePort } from '../support/nats-server.ts';
import { createCommandRunners } from './command-runner.ts';
import { pause, requestJson, startCluster, type TestCluster } from './harness.ts';

let cluster: TestCluster;
let far: ChildProcess;
let farId: string;
let farPort: number;
let client: NatsConnection;
let evil: NatsConnection;
let evilSeal: Seal;
/** The operations that nats-server has denied, such as `publish mz.task.submit`. */
const denied = new Set<string>();
const { mesozoo } = createCommandRunners(() => cluster.natsUrl);
const ON_FAR = ['--no-cwd', '--constraint', 'hostname=far'];
const ELSEWHERE = ['--no-cwd', '--constraint', 'hostname!=far'];

beforeAll(async () => {
  cluster = await startCluster({ coords: 1, masters: 1, agents: 1, http: true });
  const { system } = new DataDirectory(cluster.directory).loadSecrets();
  const logins = ['far', 'evil'].map((user) => ({
    user,
    password: `p_${user}`,
    permissions: agentPermissions('mz', user),
  }));
  await cluster.configureNats('hosts', { logins });
  evil = await eventually(() =>
    connect({
      servers: cluster.natsUrl,
      user: 'evil',
      pass: 'p_evil',
      inboxPrefix: hostInboxPrefix('evil'),
    }).catch(() => undefined),
  );
  evilSeal = new Seal(deriveHostSecret(system, 'evil'));
  void (async () => {
    for await (const { permissionContext: context } of evil.status())
      if (context !== undefined) denied.add(`${context.operation} ${context.subject}`);
  })();
  farPort = await reservePort();
  const [program, ...args] = buildServerCommand('agent');
  far = spawn(program!, args, {
    stdio: 'ignore',
    env: {
      PATH: process.env.PATH,
      MESOZOO_NATS: cluster.natsUrl,
      MESOZOO_AGENT_SECRET: 'p_far',
      MESOZOO_JOINED_HOST: 'far',
      MESOZOO_HOST_SECRET: deriveHostSecret(system, 'far'),
      MESOZOO_DATA: join(cluster.directory, 'far'),
      MESOZOO_HOSTNAME: 'far',
      MESOZOO_PORT: String(farPort),
      MESOZOO_HTTP_ANONYMOUS: 'none',
      MESOZOO_TASKS_AT_STOP: 'requeue',
    },
  });
  client = await cluster.client();
  farId = await eventually(async () => {
    const { agents } = await cluster.waitUntilHealthy();
    return agents.find(({ agentId, state }) => /^far-/.test(agentId) && state === 'active')
      ?.agentId;
  });
}, 120_000);
afterAll(async () => {
  far.kill();
  await Promise.all([once(far, 'exit'), evil.close()]);
  await cluster.stop();
});

async function eventually<Found>(find: () => Promise<Found | undefined>): Promise<Found> {
  for (;;) {
    const found = await find();
    if (found !== undefined) return found;
    await pause(50);
  }
}

async function runOk(input: string, ...args: string[]): Promise<string> {
  const run = mesozoo('pipe', ...args);
  run.child.stdin!.end(input);
  expect(await run.exit, run.output).toBe(0);
  return run.output;
}

/**
 * Returns the subjects that `evil` may use. The server answers a flush only after it has reported
 * all earlier denials.
 */
async function filterAllowed(operation: 'publish' | 'subscription', subjects: readonly string[]) {
  for (const subject of subjects)
    if (operation === 'publish') evil.publish(subject, '{}');
    else evil.subscribe(subject, { callback: () => undefined });
  await evil.flush();
  await pause(0);
  return subjects.filter((subject) => !denied.has(`${operation} ${subject}`));
}

const allSubjects = subjectTable
  .map(({ pattern }) => pattern.replaceAll('*', 'far').replace('>', 'x'))
  .flatMap((subject) => [`mz.${subject}`, `mz.as.ada.${subject}`]);
const inboxes = ['_INBOX.c', '_MZ_INBOX.master.c', '_MZ_INBOX.coord.c', '_MZ_INBOX.agent.c']
  .concat('_MZ_INBOX.user.ada.c', '_MZ_INBOX.host.far.c')
  .flatMap((inbox) => [`${inbox}.1`, `${inbox}.token.1`, `${inbox}.at.far.token.1`]);

describe('the agent of a joined host', { timeout: 120_000 }, () => {
  it('runs a task with its environment, input and live output', async () => {
    const args = ['--export', 'A=sealed', '--', 'sleep 0.5; cat; echo $A $HOSTNAME'];
    expect(await runOk('typed\n', 'submit', ...ON_FAR, ...args)).toContain('typed\nsealed far');
  });

  it('exchanges artifacts with other agents', async () => {
    const step = (name: string, where: string[], ...more: string[]) =>
      runOk('', 'submit', '-n', name, ...where, '--artifact', name, ...more);
    await step('a', ELSEWHERE, '--', 'echo 1 >a');
    await step('b', ON_FAR, '--depends-on', 'a', '--', '(cat a; echo 2) >b');
    expect(await step('c', ELSEWHERE, '--depends-on', 'b', '--', 'tee c <b')).toContain('1\n2\n');
    expect(await runOk('', 'cp', 'b:b', '-')).toBe('1\n2\n');
  });

  it('serves exec and log-level, and has a znode', async () => {
    await runOk('', 'submit', '-d', '-n', 'long', ...ON_FAR, '--', 'sleep 600');
    expect(await runOk('in\n', 'exec', '-i', 'long', '--', 'cat')).toContain('in\n');
    expect(await runOk('', 'log-level')).toContain('far');
    const path = `/mesozoo/agents/${farId}`;
    const data = await eventually(
      async () => (await requestJson(client, 'mz.znode.get', { path })).data,
    );
    expect(JSON.parse(data as string)).toMatchObject({ hostname: 'far', state: 'registered' });
  });

  it('authenticates HTTP requests through the leader', async () => {
    const { password } = await requestJson(client, 'mz.user.add', { name: 'ada' });
    const fetchState = (login: string) =>
      fetch(`http://127.0.0.1:${farPort}/state`, {
        headers: { Authorization: `Basic ${btoa(login)}` },
      });
    expect((await fetchState(`ada:u_${'0'.repeat(40)}`)).status).toBe(401);
    expect(await (await fetchState(`ada:${password}`)).json()).toMatchObject({ frameworks: [] });
    await requestJson(client, 'mz.user.grant', { to: 'ada', right: 'operate' });
    expect(await (await fetchState(`ada:${password}`)).json()).toMatchObject({ frameworks: [{}] });
  });
});

describe('a hostile agent', { timeout: 120_000 }, () => {
  it('may publish only to request files, inputs and world-readable znodes', async () => {
    expect(await filterAllowed('publish', [...allSubjects, '$SRV.PING'])).toEqual([
      ...['mz.task.at.far', 'mz.task.at.far.far', 'mz.znode.get', 'mz.agent.request.far'],
    ]);
  });

  it('may subscribe only to leader announcements and broadcast requests', async () => {
    const wildcards = [
      '>',
      'mz.>',
      'mz.agent.to.*',
      'mz.agent.to.*.*',
      'mz.task.at.*.*',
      '_MZ_INBOX.>',
    ];
    expect(await filterAllowed('subscription', [...allSubjects, ...inboxes, ...wildcards])).toEqual(
      [...['mz.log.level', 'mz.inspect.start', 'mz.agent.all']],
    );
  });

  it('may publish only to inboxes that are addressed to it', async () => {
    const expected = ['_INBOX.c.at.evil.token.1', '_MZ_INBOX.user.ada.c.at.evil.token.1'];
    expect(await filterAllowed('publish', [...inboxes, ...expected])).toEqual(expected);
  });

  it('gains no permission from the reply subject of a request', async () => {
    const requests = evil.subscribe('mz.task.at.evil.token', { max: 1 });
    await evil.flush();
    client.publish('mz.task.at.evil.token', '{}', { reply: '_INBOX.chosen' });
    for await (const _ of requests)
      expect(await filterAllowed('publish', ['_INBOX.chosen'])).toEqual([]);
  });

  it("reads another agent's files with a grant from the leader, but not with a self-signed one", async () => {
    const { taskId } = await requestJson(client, 'mz.task.submit', {
      name: 'victim',
      command: 'echo mine >f',
      constraints: [{ attribute: 'hostname', equals: 'far' }],
    });
    await requestJson(client, 'mz.task.wait', { taskIds: [taskId] });
    const access = (await requestJson(client, 'mz.task.files', {
      taskId,
    })) as unknown as FileAccess;
    const read = async (grant: string) => {
      const reply = `${hostInboxPrefix('evil')}.c.at.far.${grant.slice(0, 8)}`;
      const replies = evil.subscribe(reply, { max: 1 });
      evil.publish(access.subject, JSON.stringify({ do: 'read', path: 'f', grant }), { reply });
      for await (const message of replies) return message.json();
    };
    const granted = JSON.parse(Buffer.from(access.grant, 'base64url').subarray(32).toString());
    expect(await read(evilSeal.sign(granted))).toMatchObject({ error: { code: 'AUTH_FAILED' } });
    expect(await read(access.grant)).toMatchObject({ data: 'mine\n' });
    expect(await requestJson(evil, 'mz.agent.request.inputs', { taskId })).toMatchObject({
      error: { code: 'NO_AUTH' },
    });
  });
});
