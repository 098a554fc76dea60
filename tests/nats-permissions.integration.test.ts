/**
 * Checks infra/nats.conf against the subject table on a real server: every row and role, for
 * publishing and subscribing.
 */
import { connect, type NatsConnection } from 'nats';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { subjectTable } from '#protocol/nats/subject-table.ts';
import { inboxPrefixes, type Role } from '#protocol/nats/subjects.ts';
import { startNatsServer, type TestNatsServer, testSecrets } from './support/nats-server.ts';

const roles: readonly Role[] = ['coord', 'master', 'agent', 'client'];

let server: TestNatsServer;
const connections = new Map<Role, NatsConnection>();
/** The operations that the server has denied, by role, such as `publish mz.quorum.all`. */
const deniedByRole = new Map<Role, Set<string>>();

beforeAll(async () => {
  server = await startNatsServer();
  for (const role of roles) {
    const connection = await connect({
      servers: server.url,
      user: role,
      pass: testSecrets[role],
      inboxPrefix: inboxPrefixes[role],
    });
    const denied = new Set<string>();
    connections.set(role, connection);
    deniedByRole.set(role, denied);
    void (async () => {
      for await (const { permissionContext } of connection.status())
        if (permissionContext !== undefined)
          denied.add(`${permissionContext.operation} ${permissionContext.subject}`);
    })();
  }
});
afterAll(async () => {
  for (const connection of connections.values()) await connection.close();
  await server.stop();
});

/** The server answers a flush only after it has reported all earlier denials. */
async function isAllowed(
  role: Role,
  direction: 'publish' | 'listen',
  subject: string,
): Promise<boolean> {
  const connection = connections.get(role) as NatsConnection;
  const denied = deniedByRole.get(role) as Set<string>;
  if (direction === 'publish') connection.publish(subject, '{}');
  else connection.subscribe(subject, { callback: () => undefined });
  await connection.flush();
  // Let the asynchronous status iterator run.
  await new Promise((resolve) => setImmediate(resolve));
  return !denied.has(`${direction === 'publish' ? 'publish' : 'subscription'} ${subject}`);
}

const toConcreteSubject = (pattern: string) =>
  `mz.${pattern.replaceAll('*', 'x1').replace('>', 'get')}`;

describe('infra/nats.conf', () => {
  it.each(subjectTable.flatMap((row) => roles.map((role) => [row.pattern, role, row] as const)))(
    'on %s grants a %s the permissions in the table',
    async (pattern, role, row) => {
      const subject = toConcreteSubject(pattern);
      expect({
        publishes: await isAllowed(role, 'publish', subject),
        listens: await isAllowed(role, 'listen', subject),
      }).toEqual({ publishes: row.publishes.includes(role), listens: row.listens.includes(role) });
    },
  );

  it.each(roles.flatMap((role) => roles.map((owner) => [role, owner] as const)))(
    'lets a %s subscribe to the inboxes of a %s only if they are its own',
    async (role, owner) => {
      expect(await isAllowed(role, 'listen', `${inboxPrefixes[owner]}.abc.>`)).toBe(role === owner);
    },
  );

  it.each(roles)('lets a %s publish to inboxes only if it is a server role', async (role) => {
    for (const owner of roles)
      expect(await isAllowed(role, 'publish', `${inboxPrefixes[owner]}.abc.1`)).toBe(
        role !== 'client',
      );
  });

  it.each(roles)(
    'lets a %s discover services, and offer one only if it is a server role',
    async (role) => {
      expect(await isAllowed(role, 'publish', '$SRV.PING')).toBe(true);
      expect(await isAllowed(role, 'listen', '$SRV.PING')).toBe(role !== 'client');
    },
  );

  it.each(['>', 'mz.>', '_MZ_INBOX.>', 'mz.task.>', '*.quorum.all', '$SYS.>', 'other'])(
    'does not let a client subscribe to %s',
    async (subject) => {
      expect(await isAllowed('client', 'listen', subject)).toBe(false);
    },
  );

  it.each(['mz.task.events.>', 'mz.task.logs.x1.*', 'mz.task.logs.x1.>', 'mz.task.logs.>'])(
    'lets every role subscribe to %s',
    async (subject) => {
      for (const role of roles) expect(await isAllowed(role, 'listen', subject)).toBe(true);
    },
  );

  it.each(['other', '$SYS.REQ.SERVER.PING', '_INBOX.somebody.1', 'mz.task.events.x1'])(
    'does not let a client publish on %s',
    async (subject) => {
      expect(await isAllowed('client', 'publish', subject)).toBe(false);
    },
  );

  it('treats a connection without credentials as a client', async () => {
    const anonymous = await connect({ servers: server.url });
    await expect(
      anonymous.request('mz.znode.nothing', '{}', { timeout: 30_000 }),
    ).rejects.toMatchObject({
      code: '503',
    });
    anonymous.publish('mz.quorum.all', '{}');
    const status = anonymous.status()[Symbol.asyncIterator]();
    await anonymous.flush();
    expect((await status.next()).value).toMatchObject({
      permissionContext: { operation: 'publish', subject: 'mz.quorum.all' },
    });
    await anonymous.close();
  });

  it('rejects a connection without credentials when anonymous access is off', async () => {
    const closed = await startNatsServer({ anonymous: false });
    await expect(connect({ servers: closed.url })).rejects.toMatchObject({
      code: 'AUTHORIZATION_VIOLATION',
    });
    await closed.stop();
  });

  it('rejects a wrong secret', async () => {
    await expect(
      connect({ servers: server.url, user: 'coord', pass: testSecrets.client }),
    ).rejects.toMatchObject({ code: 'AUTHORIZATION_VIOLATION' });
  });
});
