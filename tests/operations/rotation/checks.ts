/** What must keep working during a rotation, and what must stop working after it. */
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { connect } from 'nats';
import zookeeper from 'node-zookeeper-client';
import { expect, onTestFinished } from 'vitest';
import { SessionClient } from '#actors/client/session/session-client.ts';
import { derivePassword } from '#actors/shared/auth/user-password.ts';
import { getInboxPrefix } from '#protocol/auth/owners.ts';
import type { MesozooError } from '#protocol/core/errors.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { connectCluster } from '#runtime/nats/client-connection.ts';
import { DataDirectory, type Secrets } from '#supervisor/config/data-directory.ts';
import { getHttpPort } from '#supervisor/config/http-ports.ts';
import { getMemberPorts } from '#supervisor/config/member-ports.ts';
import { ZooKeeperReader } from '#supervisor/migration/zookeeper-reader.ts';
import type { openShell } from '../shell.ts';

export type Shell = Awaited<ReturnType<typeof openShell>>;
export const getData = ({ directory }: Shell) => new DataDirectory(join(directory, '.mesozoo'));
export const getZooKeeperAddress = (host: Shell) =>
  `127.0.0.1:${getMemberPorts(getData(host).readCoords().present[0]!, host.portOffset, undefined).client}`;

export async function connectTo({ natsUrl }: Shell) {
  const connection = await connectCluster({ url: natsUrl, cluster: 'mz' });
  onTestFinished(() => connection.close());
  return connection;
}

/** Tries all that derives from `secrets`, at every port of a host that checks it. */
export async function expectSecrets(
  host: Shell,
  secrets: Secrets,
  outcome: 'accepted' | 'refused',
) {
  const judge = (attempt: Promise<unknown>, refusal: RegExp) =>
    attempt.then(
      () => 'accepted',
      (error: MesozooError) => (refusal.test(`${error.code} ${error.message}`) ? 'refused' : error),
    );
  const digest = `system:${secrets.system}`;
  const local = derivePassword(digest, 'local', '');
  const { coord, master, agent, client } = secrets;
  for (const [user, pass] of Object.entries({ coord, master, agent, client, local })) {
    const login = connect({ servers: host.natsUrl, user, pass }).then((each) => each.close());
    expect(await judge(login, /Authorization/), user).toBe(outcome);
  }
  for (const kind of ['master', 'agent'] as const) {
    const url = `http://127.0.0.1:${getHttpPort(kind, 1, host.portOffset)}/flags`;
    const headers = { authorization: `Basic ${btoa(`local:${local}`)}` };
    await expect
      .poll(async () => (await fetch(url, { headers })).status, { timeout: 30_000 })
      .toBe(outcome === 'accepted' ? 200 : 401);
  }
  const auth = [{ scheme: 'digest', auth: digest }] as const;
  const request = { path: treePaths.agents, data: '', auth };
  const write = (await connectTo(host)).call('znode.set', request, { idempotent: true });
  expect(await judge(write, /AUTH_FAILED/)).toBe(outcome);
  const reader = new ZooKeeperReader(getZooKeeperAddress(host));
  expect(await judge(reader.open([digest]), /error -115/)).toBe(outcome);
  reader.close();
}

/**
 * Repeats writes in a NATS session and a ZooKeeper session, and the `others`. The returned function
 * stops the load, and asserts that no operation has failed.
 */
export async function startLoad(host: Shell, ...others: (() => Promise<unknown>)[]) {
  const { ports } = await connectTo(host);
  const session = new SessionClient(ports, { cluster: 'mz', timeoutMs: 30_000, reopen: false });
  const client = zookeeper.createClient(getZooKeeperAddress(host));
  session.open();
  client.connect();
  const operations = [
    () =>
      new Promise((resolve, reject) =>
        session.request('create', { path: '/load', ephemeral: true, sequential: true }, (answer) =>
          answer.ok ? resolve(answer) : reject(answer.error),
        ),
      ),
    () =>
      promisify(client.create.bind(client))(
        '/load',
        Buffer.of(),
        zookeeper.CreateMode.EPHEMERAL_SEQUENTIAL,
      ),
    ...others,
  ];
  const runAll = () => Promise.all(operations.map((operation) => operation()));
  await runAll();
  const failures: unknown[] = [];
  let isRunning = true;
  const loops = operations.map(async (operation) => {
    for (; isRunning; await pause(20)) await operation().catch((error) => failures.push(error));
  });
  onTestFinished(() => {
    isRunning = false;
    session.close();
    client.close();
  });
  return async () => {
    isRunning = false;
    await Promise.all(loops);
    expect(failures).toEqual([]);
    await runAll();
  };
}

/**
 * Logs in as a client that has stored `LOGIN:PASSWORD`. Returns an operation that uses NATS, without
 * retries or reconnects, and the HTTP ports.
 */
export async function useStoredLogin(host: Shell, owner: string, stored: string) {
  const [user, pass] = stored.trim().split(':') as [string, string];
  const inboxPrefix = getInboxPrefix(owner);
  const client = await connect({
    servers: host.natsUrl,
    user,
    pass,
    inboxPrefix,
    reconnect: false,
  });
  onTestFinished(() => client.close());
  const headers = { authorization: `Basic ${btoa(stored.trim())}` };
  return async () => {
    const reply = await client.request(`mz.as.${owner}.user.get`, '{}', { timeout: 30_000 });
    expect(reply.json()).toMatchObject({ name: owner });
    for (const kind of ['master', 'agent'] as const) {
      const url = `http://127.0.0.1:${getHttpPort(kind, 1, host.portOffset)}/state`;
      const response = await fetch(url, { headers, redirect: 'manual' });
      // A standby master redirects.
      expect(response.status, await response.text()).toBeOneOf([200, 307]);
    }
  };
}

export const submitWithSecret = (options: string, wait = '') =>
  `WORD=hidden mesozoo submit --cpus 0.1 --mem 64 ${options} --secret WORD -- '${wait}test $WORD = hidden'`;
