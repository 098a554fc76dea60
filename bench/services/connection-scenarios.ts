/** The scenarios with open connections, which compare this checkout with the previous release. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { connect } from 'node:http2';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { WebSocket } from 'ws';
import { pause } from '#tests/cluster/harness.ts';
import { findPostgresDirectory } from '#tests/prerequisites/debian.ts';
import { reservePort } from '#tests/support/nats-server.ts';
import { waitFor } from './contender.ts';
import type { ReleaseCluster } from './release-cluster.ts';
import type { Sample } from './scenarios.ts';

/** With `checksSlowRequest`, a second, untimed restart begins during a request of 20 s. */
type Scenario = (cluster: ReleaseCluster, checksSlowRequest: boolean) => Promise<Sample[]>;

interface Protocol {
  readonly name: string;
  readonly argument: string;
  readonly proxyProtocol: 'http' | 'tcp';
  /** Opens a lasting connection, and resolves when it has ended. */
  watch(url: string, onMessage: () => void): Promise<unknown>;
  /** Resolves with whether the request of 20 s has succeeded. */
  callSlowly(url: string): Promise<boolean>;
}

const NO_REGRESSION = { ratioMax: 1.15 };
/** Two for each instance. */
const CLIENT_COUNT = 6;
const RECONNECT_MS = 100;
const SETTLE_MS = 1000;
const ignore = () => undefined;
const waitForClose = (emitter: NodeJS.EventEmitter) =>
  new Promise((resolve) => emitter.on('error', ignore).on('close', resolve));

const webSocket: Protocol = {
  name: 'WebSocket',
  argument: 'websocket',
  proxyProtocol: 'http',
  watch: (url, onMessage) => waitForClose(new WebSocket(url).on('message', onMessage)),
  // The proxy never repeats a POST.
  callSlowly: (url) => fetch(`${url}/slow`, { method: 'POST' }).then(({ ok }) => ok),
};

/** A watch is a call in progress, so its drains overlap like those of long polls. */
const grpc: Protocol = {
  name: 'gRPC',
  argument: 'grpc',
  proxyProtocol: 'tcp',
  watch: (url, onMessage) => callGrpc(url, '/watch', onMessage),
  callSlowly: (url) => callGrpc(url, '/slow', ignore),
};

/** A long poll looks like a slow request, so the three drains take their whole time, but together. */
const longPoll: Protocol = {
  ...webSocket,
  name: 'long polls',
  argument: 'longpoll',
  watch: (url, onMessage) =>
    fetch(`${url}/poll`)
      .then((response) => {
        if (response.ok) onMessage();
        return response.text();
      })
      .catch(ignore),
};

export const connectionScenarios: Readonly<Record<string, Scenario>> = {
  websocket: (cluster, checksSlowRequest) => rollOut(webSocket, cluster, checksSlowRequest),
  grpc: (cluster, checksSlowRequest) => rollOut(grpc, cluster, checksSlowRequest),
  longpoll: (cluster, checksSlowRequest) => rollOut(longPoll, cluster, checksSlowRequest),
  postgres: restartPostgres,
};

async function rollOut(protocol: Protocol, cluster: ReleaseCluster, checksSlowRequest: boolean) {
  const [name, listen] = [protocol.argument, await reservePort()];
  const url = `http://127.0.0.1:${listen}`;
  await cluster.apply({
    name,
    count: 3,
    argv: [process.execPath, join(import.meta.dirname, 'lasting-server.ts'), protocol.argument],
    resources: { cpus: 0.1, mem: 256, ports: 1 },
    listen,
    protocol: protocol.proxyProtocol,
  });
  let isDone = false;
  const connected = new Set<number>();
  const clients = Array.from({ length: CLIENT_COUNT }, async (_, client) => {
    for (; !isDone; await pause(RECONNECT_MS))
      await protocol.watch(url, () => connected.add(client));
  });
  try {
    await waitFor('the clients', () => connected.size === CLIENT_COUNT);
    const startedMs = performance.now();
    await cluster.restart(name);
    const value = (performance.now() - startedMs) / 1000;
    const what = `rollout with ${protocol.name}`;
    const samples: Sample[] = [{ what, value, unit: 's', target: NO_REGRESSION }];
    if (!checksSlowRequest) return samples;
    const isAnswered = protocol.callSlowly(url).catch(() => false);
    await cluster.restart(name);
    return [...samples, toSlowSample(what, Number(!(await isAnswered)))];
  } finally {
    isDone = true;
    await cluster.remove(name);
    await Promise.all(clients);
  }
}

/** Sends one empty message on a connection of its own. Resolves with whether the status was OK. */
async function callGrpc(url: string, path: string, onMessage: () => void): Promise<boolean> {
  const session = connect(url).on('error', ignore);
  const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc' };
  let isOk = false;
  const stream = session.request(headers).on('data', onMessage).end(Buffer.alloc(5));
  stream.on('trailers', (trailers) => {
    isOk = trailers['grpc-status'] === '0';
  });
  await waitForClose(stream);
  session.destroy();
  return isOk;
}

async function restartPostgres(cluster: ReleaseCluster, checksSlowRequest: boolean) {
  const [name, listen] = ['postgres', await reservePort()];
  // Not a volume, which belongs to the task's account: PostgreSQL refuses root.
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-postgres-'));
  chmodSync(directory, 0o777);
  const account =
    process.getuid!() === 0 ? 'setpriv --reuid 65534 --regid 65534 --clear-groups' : '';
  const program = `${account} ${findPostgresDirectory()}`;
  try {
    await cluster.apply({
      name,
      command: `cd ${directory} && { [ -d data ] || ${program}/initdb --no-sync -U postgres data; } &&
        exec ${program}/postgres -D data -p $PORT0 -k ''`,
      resources: { cpus: 0.1, mem: 512, ports: 1 },
      update: { maxSurge: 0 },
      listen,
    });
    const restart = () => cluster.restart(name);
    const { gapSeconds, errors } = await usePool(restart, listen);
    const what = 'PostgreSQL restart';
    const detail = [...new Set(errors)].join('; ');
    const samples: Sample[] = [
      { what: `${what}: unavailable`, value: gapSeconds, unit: 's', target: NO_REGRESSION },
      { what: `${what}: refused`, value: errors.length, unit: 'requests', target: 'none', detail },
    ];
    if (!checksSlowRequest) return samples;
    const { statementErrors } = await usePool(restart, listen, 'SELECT pg_sleep(20)');
    return [...samples, toSlowSample(what, statementErrors.length)];
  } finally {
    await cluster.remove(name);
    rmSync(directory, { recursive: true });
  }
}

/** Runs `change` under the clients of pool.py, and returns their report. */
async function usePool(change: () => Promise<void>, port: number, ...statement: string[]) {
  const script = join(import.meta.dirname, 'pool.py');
  const pool = spawn('/usr/bin/python3', [script, `${port}`, ...statement], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  await once(pool.stdout, 'readable');
  const output = text(pool.stdout);
  try {
    await change();
    await pause(SETTLE_MS);
  } finally {
    pool.stdin.end();
  }
  const [ready, report] = (await output).split('\n');
  assert.equal(ready, 'ready');
  return JSON.parse(report!) as { gapSeconds: number; errors: string[]; statementErrors: string[] };
}

function toSlowSample(what: string, failedCount: number): Sample {
  return {
    what: `${what}: 20 s request failed`,
    value: failedCount,
    unit: 'requests',
    target: 'none',
  };
}
