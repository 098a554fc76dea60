import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { createLogger } from '#runtime/basics/log.ts';
import { connectTransport } from '#runtime/nats/nats.ts';
import { reservePort } from '#tests/support/nats-server.ts';
import { Child } from '../children/child.ts';
import { DataDirectory } from '../config/data-directory.ts';
import { NatsConfiguration } from './configuration.ts';
import { ensureNatsServer } from './nats-server.ts';
import { NatsServers } from './servers.ts';

const host = '127.0.0.1';

/** Starts the inner server, and adds an outer one with a route to it, as the first join does. */
async function startServers() {
  const data = new DataDirectory(mkdtempSync(join(tmpdir(), 'mesozoo-nats-')));
  const [inner, outer, routePort] = [await reservePort(), await reservePort(), await reservePort()];
  const children: Child[] = [];
  onTestFinished(async () => {
    await Promise.all(children.map((child) => child.stop(1_000)));
    rmSync(data.path, { recursive: true });
  });
  const servers = new NatsServers({
    server: await ensureNatsServer(console.log),
    configuration: new NatsConfiguration(data, {
      coord: 'c',
      master: 'm',
      agent: 'a',
      client: 'l',
      system: 's',
    }),
    port: inner,
    stopGraceMs: 1_000,
    isRunning: () => true,
    addChild: (name, command) => {
      const spec = { name, command, env: {}, log: data.resolve(`${name}.log`) };
      children.push(new Child(spec, { onChange: () => undefined, onExit: () => undefined }));
      return children.at(-1)!;
    },
  });
  children[0]!.start();
  const signal = vi.spyOn(children[0]!, 'signal');
  const cluster = { name: 'test', host, port: routePort };
  const routed = { ...cluster, port: await reservePort(), routes: [`nats://${host}:${routePort}`] };
  await servers.configure('routes', {
    settings: { cluster },
    outer: { settings: { server_name: 'outer', host, port: outer, cluster: routed } },
  });
  expect(signal, 'a reload while the clients reconnect').not.toHaveBeenCalledWith('SIGHUP');
  return { servers, inner, outer, listProcesses: () => children.map(({ identity }) => identity) };
}

test('clients whose password has changed receive from other servers again, without a restart', async () => {
  const { servers, inner, outer, listProcesses } = await startServers();
  const permissions = { publish: ['>'], subscribe: ['>'], allowResponses: false };
  let login = { user: 'ada', password: 'first', permissions };
  await servers.configure('users', { logins: [login] });
  const received = new Set<string>();
  const clients = await Promise.all(
    [inner, outer].map(async (port) => {
      const { transport, close } = await connectTransport({
        url: `${host}:${port}`,
        role: 'client',
        name: 'test',
        credentials: { kind: 'user', ...login },
        getLogin: () => login,
        retriesRejections: true,
        ignoreClusterUpdates: true,
        noEcho: true,
        log: createLogger({ level: 'silent', fields: {} }),
      });
      onTestFinished(close);
      const client = { transport, reconnects: 0 };
      transport.onConnection((isConnected) => isConnected && client.reconnects++);
      transport.subscribe('events.*', ({ subject }) => received.add(`${subject} at ${port}`));
      return client;
    }),
  );
  const patient = { timeout: 20_000 };
  const expectDelivery = (subject: string) =>
    expect
      .poll(() => {
        for (const { transport } of clients) transport.publish(subject, Uint8Array.of());
        return [inner, outer].map((port) => received.has(`${subject} at ${port}`));
      }, patient)
      .toEqual([true, true]);
  await expectDelivery('events.before');
  const processes = listProcesses();

  login = { ...login, password: 'second' };
  await servers.configure('users', { logins: [login] });
  await expect.poll(() => clients.every(({ reconnects }) => reconnects > 0), patient).toBe(true);
  await expectDelivery('events.after');
  expect(listProcesses()).toEqual(processes);
}, 90_000);
