/** What our clients read from servers behind real sockets. */
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync } from 'node:fs';
import { createServer as createHttpServer, type RequestListener } from 'node:http';
import { createServer as createHttpsServer } from 'node:https';
import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import type { ImageSpec } from '#actors/ports/containers.ts';
import type { ExecExit } from '#actors/ports/exec.ts';
import type { LaunchSpec } from '#actors/ports/processes.ts';
import { silentLog as log } from '#actors/testing/silent-log.ts';
import { pack } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { ContainerCheckpoint } from '#runtime/agent/containers/docker/checkpoint.ts';
import { Container } from '#runtime/agent/containers/docker/container.ts';
import { Engine } from '#runtime/agent/containers/docker/engine.ts';
import { DockerExec } from '#runtime/agent/containers/docker/exec.ts';
import { ensureImage } from '#runtime/agent/containers/docker/images.ts';
import { ContainerInventory } from '#runtime/agent/containers/docker/inventory.ts';
import { KeptContainers } from '#runtime/agent/containers/docker/kept-containers.ts';
import { post, withRetries } from '#runtime/agent/task-files/client.ts';
import { getLoginSocketAddress, proveAccount } from '#runtime/auth/local-auth.ts';
import { CertificateAuthority } from '#runtime/net/tls/authority.ts';
import { fingerprintKey } from '#runtime/net/tls/host-key.ts';
import { host, listen } from '#runtime/proxy/testing/fixture.ts';
import { callJoinServer } from '#supervisor/hosts/join/request.ts';
import { ZooKeeperReader } from '#supervisor/migration/zookeeper-reader.ts';
import { createScratchDirectory, fuzz, fuzzTarget } from './fuzzer.ts';

const { directory, write } = createScratchDirectory();
const ignore = () => undefined;

describe('Docker', () => {
  const engine = new Engine(join(directory, 'docker.sock'));
  const { signal } = new AbortController();
  const inventory = new ContainerInventory(
    engine,
    'agent',
    new KeptContainers('/nonexistent'),
    log,
  );
  // A retry would take the input of a later test.
  inventory.sweepLater = ignore;

  async function pullImage() {
    const { Config } = await ensureImage(
      { engine, pulled: { markUsed: ignore, recordPull: (_name, _signal, pull) => pull() } },
      { image: 'i', alwaysPull: true } as ImageSpec,
      signal,
    );
    for (const word of Config?.Env ?? []) expect(word).toBeTypeOf('string');
  }

  async function awaitEnd() {
    for (const name of ['end', 'interrupted']) write(`container/${name}`, '');
    const deps = { engine, inventory, log, engineOutageMs: -1, closed: signal };
    const relay = {
      ended: Promise.resolve({ kind: 'vanished' } as const),
      kill: ignore,
      noteSignal: ignore,
    };
    const end = await new Container(deps, 'c', new ContainerCheckpoint(directory), relay).ended;
    if (end.kind === 'exited') expect(end.exitCode).toBeTypeOf('number');
  }

  async function exec() {
    const spec = { argv: ['id'], env: {}, input: 'pipe' } as unknown as LaunchSpec;
    const end = await new Promise<ExecExit>(
      (ended) => new DockerExec(engine, 'c', spec, { ended, output: ignore, drained: ignore }),
    );
    if ('exitCode' in end) expect(end.exitCode).toBeTypeOf('number');
  }

  const routes: Record<string, [reply: string, call: () => Promise<unknown>]> = {
    '/containers/json': ['[{"Id":"c","Names":["/a"]}]', () => inventory.sweep()],
    '/containers/create': ['{"Id":"c"}', () => inventory.create('a', {})],
    '/images/i/json': [
      '{"Id":"i","Config":{"Cmd":["sh"],"Entrypoint":null,"Env":["A=b"]}}',
      pullImage,
    ],
    '/images/create': ['{"status":"Pulling"}\r\n{"progressDetail":{}}\r\n', pullImage],
    '/containers/c/json': [
      '{"State":{"Status":"exited","Running":false,"ExitCode":1,"OOMKilled":false}}',
      awaitEnd,
    ],
    '/info': ['{"LiveRestoreEnabled":true}', awaitEnd],
    '/containers/c/exec': ['{"Id":"e"}', exec],
    '/exec/e/start': ['\x01\0\0\0\0\0\0\x02ab\x02\0\0\0\0\0\0\x01c', exec],
    '/exec/e/json': ['{"Pid":0,"ExitCode":1}', exec],
  };

  /** Each input is sent once, so that a client that polls comes to an end. */
  const inputs = new Map<string, Buffer>();
  function takeReply(url = '') {
    const path = url.split('?')[0]!;
    const reply = inputs.get(path) ?? routes[path]?.[0] ?? '';
    inputs.delete(path);
    return reply;
  }
  const server = createHttpServer(({ url }, response) => response.end(takeReply(url)));
  server.on('upgrade', ({ url }, socket) => {
    socket
      .on('error', ignore)
      .write('HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n');
    socket.resume().end(takeReply(url));
  });
  beforeAll(async () => void (await once(server.listen(engine.socket), 'listening')));
  afterAll(() => void server.close());

  test("the agent's config.json", () => {
    vi.stubEnv('DOCKER_CONFIG', directory);
    onTestFinished(() => void vi.unstubAllEnvs());
    return fuzzTarget({
      samples: [{ auths: { 'https://index.docker.io/v1/': { auth: btoa('ada:secret') } } }],
      parse(bytes) {
        write('config.json', bytes);
        return pullImage();
      },
      errors: ['LAUNCH_FAILED'],
      runs: 8,
    });
  });

  for (const [path, [reply, call]] of Object.entries(routes)) {
    const parse = async (bytes: Buffer) => {
      inputs.set(path, bytes);
      await call();
      expect(inputs.size).toBe(0);
    };
    fuzz({ [path]: { samples: [reply], parse, errors: ['LAUNCH_FAILED'], runs: 8 } });
  }
});

let reply: Buffer;
const respond: RequestListener = (_, response) => response.end(reply);
const refusal = { error: { code: 'NO_FILE', message: 'no', definite: true } };

/** The server chooses the error's code, so any is allowed. */
function requestWith(request: () => Promise<unknown>) {
  return (bytes: Buffer) => {
    reply = bytes;
    return request().catch((error) => expect(error).toBeInstanceOf(MesozooError));
  };
}

test("an agent's file server", async () => {
  const url = `http://${host}:${await listen(createHttpServer(respond))}`;
  await fuzzTarget({
    samples: [pack({ data: Buffer.from('ab'), crc32: crc32('ab'), size: 2 }), refusal],
    parse: requestWith(() => withRetries(() => post({ url }, {}), -1)),
    runs: 20,
  });
});

test('the join server', async () => {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519');
  const tls = {
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }),
    cert: await new CertificateAuthority('s_1').issue({ name: 'join-server', publicKey }),
  };
  const port = await listen(createHttpsServer(tls, respond));
  const server = { host, port, key: fingerprintKey(publicKey).toString('base64url') };
  await fuzzTarget({
    samples: [{ isRegistered: true, tasks: 0 }, refusal],
    parse: requestWith(() => callJoinServer(server, 'agent', () => ({}))),
    runs: 8,
  });
});

test('the login server', async () => {
  const natsPort = await listen(createServer());
  const server = createServer((socket) => {
    const challenge = JSON.stringify({ directory: mkdtempSync(join(directory, 'proof-')) });
    socket.on('error', ignore).resume().end(`${challenge}\n${reply}\n`);
  });
  await once(server.listen(getLoginSocketAddress(natsPort)), 'listening');
  onTestFinished(() => void server.close());
  await fuzzTarget({
    samples: [{ login: { user: 'local', password: `u_${'0'.repeat(40)}` } }, refusal],
    parse: requestWith(() => proveAccount(natsPort, { timeoutMs: 10_000 })),
    runs: 30,
  });
});

test('ZooKeeper, for `mesozoo zk diff`', async () => {
  const toFrame = (body: Buffer) => {
    const length = Buffer.alloc(4);
    length.writeInt32BE(body.length);
    return Buffer.concat([length, body]);
  };
  // Zeros are a valid reply to each request. At most three are outstanding.
  const serve = (socket: Socket) =>
    socket
      .setNoDelay()
      .on('error', ignore)
      .on('data', () => socket.write(Buffer.concat(Array(3).fill(toFrame(reply)))));
  const port = await listen(createServer(serve));
  const parse = async (bytes: Buffer) => {
    reply = bytes.subarray(0, 1000);
    const reader = new ZooKeeperReader(`${host}:${port}`);
    await reader
      .open([])
      .then(() => reader.read('/'))
      .finally(() => reader.close());
  };
  await fuzzTarget({
    samples: [Buffer.alloc(88)],
    parse,
    errors: ['UNAVAILABLE', 'MARSHALLING_ERROR'],
    runs: 20,
  });
});
