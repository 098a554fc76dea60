/**
 * The command line's credentials against real nats-servers: a token, and a credentials file with an
 * nkey seed.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect, nkeys } from 'nats';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { createLogger } from '#runtime/basics/log.ts';
import { type ClusterAddress, connectCluster } from '#runtime/nats/client-connection.ts';
import { connectTransport } from '#runtime/nats/nats.ts';
import { ensureNatsServer } from '#supervisor/nats/nats-server.ts';
import { createAuthority } from './support/certificates.ts';
import { isListening, reservePort } from './support/nats-server.ts';

let directory: string;
let server: ChildProcess | undefined;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-credentials-'));
});
afterEach(async () => {
  if (server?.exitCode === null) {
    server.kill('SIGKILL');
    await once(server, 'exit');
  }
  rmSync(directory, { recursive: true, force: true });
});

async function start(authorization: string): Promise<string> {
  const port = await reservePort();
  const config = join(directory, 'nats.conf');
  writeFileSync(config, `host: 127.0.0.1\nport: ${port}\n${authorization}\n`);
  const { path } = await ensureNatsServer(() => undefined);
  server = spawn(path, ['-c', config], { stdio: 'ignore' });
  await expect.poll(() => isListening(port)).toBe(true);
  return `nats://127.0.0.1:${port}`;
}

/** Connects, and checks that the connection receives its own message. */
async function canRoundTrip(address: ClusterAddress): Promise<boolean> {
  const connection = await connectCluster(address, undefined, { timeoutMs: 5_000 });
  try {
    const { transport } = connection.ports;
    return await new Promise((resolve) => {
      transport.subscribe('mz.task.events.*', () => resolve(true));
      transport.publish('mz.task.events.x', new Uint8Array());
    });
  } finally {
    await connection.close();
  }
}

describe('credentials', () => {
  test('a valid token is accepted, and a wrong one is rejected', async () => {
    const url = await start('authorization { token: "s_right" }');
    expect(
      await canRoundTrip({ url, cluster: 'mz', credentials: { kind: 'token', token: 's_right' } }),
    ).toBe(true);
    const wrong = canRoundTrip({
      url,
      cluster: 'mz',
      credentials: { kind: 'token', token: 's_wrong' },
    });
    await expect(wrong).rejects.toMatchObject({
      code: 'AUTH_FAILED',
      message: `${url} rejected the token`,
    });
    const first = await connect({ servers: url, token: 's_right' });
    await expect(canRoundTrip({ url, cluster: 'mz' })).rejects.toThrow(
      'rejected a connection without credentials',
    );
    // The server numbers its connections, and logs each rejection.
    const last = await connect({ servers: url, token: 's_right' });
    expect(last.info!.client_id - first.info!.client_id).toBeLessThan(6);
    await Promise.all([first.close(), last.close()]);
  });

  test('the seed in a credentials file authenticates', async () => {
    const user = nkeys.createUser();
    const url = await start(`authorization { users: [ { nkey: ${user.getPublicKey()} } ] }`);
    const file = join(directory, 'me.creds');
    const seed = new TextDecoder().decode(user.getSeed());
    const block = (name: string, text: string) =>
      `-----BEGIN ${name}-----\n${text}\n------END ${name}------\n\n`;
    writeFileSync(file, block('NATS USER JWT', 'e30') + block('USER NKEY SEED', seed));
    expect(await canRoundTrip({ url, cluster: 'mz', credentials: { kind: 'creds', file } })).toBe(
      true,
    );
  });

  test('a server without TLS is reported as such', async () => {
    const url = await start('');
    const connecting = connectCluster({ url, cluster: 'mz', tls: {} });
    await expect(connecting).rejects.toThrow(/over TLS \(the server does not support TLS\)/);
  });
});

test("a connection knows when the server's certificate chain expires", async () => {
  const authority = createAuthority(directory, 'authority');
  const keys = authority.sign('server', '/CN=localhost', {
    alternativeNames: 'DNS:localhost,IP:127.0.0.1',
  });
  const url = await start(
    `tls { cert_file: "${keys.certificate}", key_file: "${keys.keyAndCertificate}" }`,
  );
  const log = createLogger({ level: 'silent', fields: {} });
  const tls = { ca: authority.certificate };
  const connected = await connectTransport({ url, role: 'agent', name: 'a', log, tls });
  const expiryMs = connected.certificateExpiryMs();
  await connected.close();
  // Both have the same lifetime, and the authority is older.
  expect(expiryMs).toBe(new X509Certificate(readFileSync(tls.ca)).validToDate.getTime());
  expect(() => connected.certificateExpiryMs()).not.toThrow();
}, 60_000);
