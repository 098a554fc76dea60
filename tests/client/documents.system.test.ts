/** examples/documents on a real cluster, through its HTTP API and its webhook. */

import { once } from 'node:events';
import { cpSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { afterAll, expect, test, vi } from 'vitest';
import { type Client, connect } from '#cli/client.ts';
import { skipTime } from '#cli/launcher/testing.cjs';
import { createCommandRunners } from '../cluster/command-runner.ts';
import { useSharedCluster } from '../cluster/shared-cluster.ts';
import { reservePort } from '../support/nats-server.ts';

const PATIENCE = { timeout: 60_000, interval: 50 };
const RETRY_AFTER_SECONDS = 3;
vi.setConfig({ testTimeout: 120_000 });

const directory = mkdtempDisposableSync(join(tmpdir(), 'mesozoo-documents-'));
const received: { type: string; id?: string; atMs: number }[] = [];
const listReceived = (id: string) => received.filter((event) => event.id === id);
/** Refuses the first event about the document `acme/limited`. */
const webhook = createServer(async (request, response) => {
  const event = (await json(request)) as { type: string; id?: string };
  const isRefused = event.id === 'acme/limited' && listReceived(event.id).length === 0;
  received.push({ ...event, atMs: Date.now() });
  if (isRefused) response.writeHead(429, { 'Retry-After': RETRY_AFTER_SECONDS });
  response.end();
});
let natsUrl: string;
let port: number;
let client: Client;

const { mesozoo } = createCommandRunners(() => natsUrl);

async function runCommand(...words: string[]): Promise<string> {
  const command = mesozoo('ignore', ...words);
  expect(await command.exit, command.output).toBe(0);
  return command.output;
}

async function put(path: string, body?: string) {
  const response = await fetch(`http://127.0.0.1:${port}${path}`, { method: 'PUT', body });
  return [response.status, await response.json()];
}

useSharedCluster(async (cluster) => {
  natsUrl = cluster.natsUrl;
  client = await connect({ nats: natsUrl });
  port = await reservePort();
  await once(webhook.listen(0, '127.0.0.1'), 'listening');
  const example = join(import.meta.dirname, '../../examples/documents');
  cpSync(example, directory.path, { recursive: true });
  const file = join(directory.path, 'app.yaml');
  // This cluster has a NATS server of the test's own.
  const address = `    env: { MESOZOO_NATS: '${natsUrl}' }\n`;
  writeFileSync(file, readFileSync(file, 'utf8').replace('  api:\n', `$&${address}`));
  const url = `http://127.0.0.1:${(webhook.address() as AddressInfo).port}/`;
  await runCommand('service', 'apply', file, `--var=PORT=${port}`, `--var=WEBHOOK_URL=${url}`);
});
afterAll(async () => {
  for (const name of ['documents-api', 'documents-worker'])
    await client.request('service.remove', { name });
  await client.close();
  webhook.close();
  directory.remove();
});

test('each document is ingested and announced once, by workers that load the model once', async () => {
  const ids = ['acme/1', 'acme/2', 'acme/3', 'other/1'];
  const upload = (id: string) => put(`/documents/${id}`, 'a short text');
  for (const reply of await Promise.all([...ids, ...ids].map(upload)))
    expect(reply).toEqual([200, { vector: [1, 1, 0, 1, 0] }]);
  await vi.waitUntil(() => ids.every((id) => listReceived(id).length > 0), PATIENCE);
  expect(await put('/documents/acme/1', 'another text')).toMatchObject([409, {}]);
  expect(ids.map((id) => listReceived(id).length)).toEqual([1, 1, 1, 1]);
  const logs = await runCommand('service', 'logs', 'documents-worker');
  expect(logs.match(/loading the model/g)?.length).toBeOneOf([1, 2]);
});

test("the webhook's Retry-After delays the next attempt", async () => {
  await put('/documents/acme/limited', 'text');
  await vi.waitUntil(() => listReceived('acme/limited').length === 2, PATIENCE);
  const [refused, accepted] = listReceived('acme/limited');
  // Only a lower bound, which a slow host cannot break.
  expect(accepted!.atMs - refused!.atMs).toBeGreaterThanOrEqual(RETRY_AFTER_SECONDS * 1000 - 1);
});

test('an order is approved by a person, or expires after a day', async () => {
  expect(await put('/orders/unknown/approval')).toMatchObject([404, {}]);
  // An earlier file may have left runs of its own workflow `order` on this cluster.
  const [early, late] = ['documents-early', 'documents-late'];
  for (const id of [early, late]) expect(await put(`/orders/${id}`)).toMatchObject([202, {}]);
  expect(await put(`/orders/${early}/approval`)).toEqual([200, { isTaken: true }]);
  await client.result(await client.getRun('order', early));
  await skipTime(client, await client.getRun('order', late), { seconds: 86_400 });
  expect(await put(`/orders/${late}/approval`)).toEqual([409, { isTaken: false }]);
  expect([early, late].flatMap(listReceived).map(({ type }) => type)).toEqual([
    'approved',
    'expired',
  ]);
});

test('the nightly schedule calls its function', async () => {
  await runCommand('cron', 'run', 'documents-nightly');
  await expect.poll(() => received.map(({ type }) => type), PATIENCE).toContain('night');
});
