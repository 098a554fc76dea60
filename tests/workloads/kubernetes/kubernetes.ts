/** Two real API servers on two adapters: one with the watch cache, and one without. */
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import { expect, onTestFinished } from 'vitest';
import { listGuideSteps } from '../../guide-steps.ts';
import { type ApiServer, guide, openControlPlane } from './control-plane.ts';
import type { Fixture } from './fixture.ts';

const CONFIG_MAPS = '/api/v1/namespaces/default/configmaps';
const CACHE_METRICS =
  /^apiserver_(terminated_watchers|watch_cache_initializations)_total.*configmaps.*$/gm;
const patiently = { timeout: 120_000, interval: 200 };

/** kubectl and the controller manager use the server that has the cache if `isFirstCached`. */
export async function runKubernetes(fixture: Fixture, isFirstCached: boolean, rounds: number) {
  const root = isFirstCached ? 'cached' : 'uncached';
  const adapters = [await fixture.openAdapter(root, 'a'), await fixture.openAdapter(root, 'b')];
  const plane = await openControlPlane(mkdtempSync(join(fixture.getCluster().directory, 'home-')));
  const servers: ApiServer[] = [];
  for (const [index, { socket }] of adapters.entries())
    servers[index] = await plane.startApiServer(index, [
      `--watch-cache=${isFirstCached === (index === 0)} --event-ttl=3s`,
      // The default reconciler keeps the server's address in a key with a lease. Nothing connects to it.
      `--endpoint-reconciler-type=lease --advertise-address=192.0.2.${index + 1}`,
      `--etcd-servers=unix://${socket}`,
    ]);
  const controllerManager = plane.startControllerManager();
  for (const { command, pattern } of listGuideSteps(guide))
    expect(await plane.run(command), command).toMatch(pattern);
  // The garbage collector deletes the replica set and the pods.
  await plane.run('kubectl delete deployment web --cascade=foreground');
  expect(await plane.run('kubectl get pods,replicasets -o name')).toBe('');
  await controllerManager.kill();

  for (const [index, server] of servers.entries())
    await checkObjects(server, servers[1 - index]!, `server${index}`);
  await checkFaults(servers, rounds, async (round, waitForWrites) => {
    for (const adapter of round % 2 ? adapters.toReversed() : adapters) {
      await adapter.restart();
      await waitForWrites();
    }
    await fixture.killLeadingCoord(waitForWrites);
  });

  const uncached = servers[isFirstCached ? 1 : 0]!;
  const page = await uncached.send('GET', `${CONFIG_MAPS}?limit=1`);
  const { body } = await uncached.send('POST', CONFIG_MAPS, { metadata: { name: 'last' } });
  await adapters[0]!.call('KV.Compact', { revision: body.metadata.resourceVersion });
  const expired = await uncached.send(
    'GET',
    `${CONFIG_MAPS}?limit=1&continue=${page.body.metadata.continue}`,
  );
  expect(expired.status).toBe(410);
  for (const { program } of servers) expect(program.output).not.toMatch(/Unimplemented|PrevKv=nil/);
}

/** Writes to one server, and reads from the other. */
async function checkObjects(writer: ApiServer, reader: ApiServer, name: string) {
  const list = `${CONFIG_MAPS}?labelSelector=of%3D${name}&limit=2`;
  const create = (suffix: string, data = {}) =>
    writer.send('POST', CONFIG_MAPS, {
      metadata: { name: name + suffix, labels: { of: name } },
      data,
    });
  const large = { text: 'x'.repeat(1024 * 1024) };
  const { body: first } = await create('a', large);
  expect((await reader.send('GET', `${CONFIG_MAPS}/${name}a`)).body.data).toEqual(large);
  expect((await create('a')).status).toBe(409);
  const update = (server: ApiServer) =>
    server.send('PUT', `${CONFIG_MAPS}/${name}a`, { ...first, data: {} });
  expect([(await update(reader)).status, (await update(writer)).status]).toEqual([200, 409]);

  // Later pages show the revision of the first.
  for (const suffix of 'bcd') await create(suffix);
  const { body: page } = await reader.send('GET', list);
  expect((await writer.send('DELETE', `${CONFIG_MAPS}/${name}c`)).status).toBe(200);
  await create('e');
  const { body: next } = await reader.send('GET', `${list}&continue=${page.metadata.continue}`);
  expect([...page.items, ...next.items].map(({ metadata }) => metadata.name.at(-1))).toEqual([
    ...'abcd',
  ]);

  const events = '/api/v1/namespaces/default/events';
  const event = { metadata: { name }, involvedObject: { namespace: 'default' } };
  // On a busy host, the lease can end before the event is written.
  await expect
    .poll(async () => (await writer.send('POST', events, event)).status, patiently)
    .toBe(201);
  await expect
    .poll(async () => (await reader.send('GET', `${events}/${name}`)).status, patiently)
    .toBe(404);
}

async function checkFaults(
  servers: readonly ApiServer[],
  rounds: number,
  injectFaults: (round: number, waitForWrites: () => Promise<void>) => Promise<void>,
) {
  const selection = `${CONFIG_MAPS}?labelSelector=of%3Dfaults`;
  const { resourceVersion } = (await servers[0]!.send('GET', selection)).body.metadata;
  // These watches are never opened again.
  const watched = servers.map((): string[] => []);
  for (const [index, server] of servers.entries()) {
    const input = await server.open(
      'GET',
      `${selection}&watch=1&resourceVersion=${resourceVersion}`,
    );
    createInterface({ input })
      .on('line', (line) => watched[index]!.push(JSON.parse(line).object.metadata?.name ?? line))
      .on('error', () => undefined);
  }
  const acknowledged = servers.map((): string[] => []);
  let isRunning = true;
  onTestFinished(() => {
    isRunning = false;
  });
  const writers = servers.map(async (server, index) => {
    for (let count = 0; isRunning; await pause(20)) {
      const metadata = { name: `write-${index}-${count++}`, labels: { of: 'faults' } };
      const reply = await server.send('POST', CONFIG_MAPS, { metadata }).catch(() => undefined);
      if (reply?.status === 201) acknowledged[index]!.push(metadata.name);
    }
  });
  const waitForWrites = async () => {
    const targets = acknowledged.map(({ length }) => length + 5);
    const hasProgressed = () => acknowledged.every(({ length }, at) => length >= targets[at]!);
    await expect.poll(hasProgressed, patiently).toBe(true);
  };
  for (let round = 0; round < rounds; round++) await injectFaults(round, waitForWrites);
  isRunning = false;
  await Promise.all(writers);

  for (const [index, server] of servers.entries()) {
    const items: { metadata: { name: string; resourceVersion: string } }[] = (
      await server.send('GET', selection)
    ).body.items;
    const stored = items
      .map(({ metadata }) => metadata)
      .sort((a, b) => Number(a.resourceVersion) - Number(b.resourceVersion))
      .map(({ name }) => name);
    expect(new Set(acknowledged.flat()).difference(new Set(stored))).toEqual(new Set());
    // The cache ends a watch that is too slow for it, and all of them if it must list again.
    const causes = (await server.send('GET', '/metrics')).body.match(CACHE_METRICS);
    const message = `the watch of server ${index}, with ${causes}`;
    await expect.poll(() => watched[index], { ...patiently, message }).toEqual(stored);
  }
}
