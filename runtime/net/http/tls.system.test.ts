/** Tests an HTTP port with TLS on loopback. tests/hosts covers clients on other hosts. */
import { once } from 'node:events';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect as connectPlain } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import { silentLog } from '#actors/testing/silent-log.ts';
import { limits } from '#protocol/core/limits.ts';
import { createAuthority } from '#tests/support/certificates.ts';
import { reservePort } from '#tests/support/nats-server.ts';
import { post } from '../../agent/task-files/client.ts';
import { CertificateAuthority } from '../tls/authority.ts';
import { generateHttpsKey } from '../tls/renewal.ts';
import { openHttp } from './http.ts';
import { type HttpTlsOptions, openHttpTls } from './tls-identity.ts';

const host = '127.0.0.1';
const exposed: HttpTlsOptions = { httpTls: 'required', listenHosts: ['0.0.0.0'], names: ['head'] };
const getCa = (secret: string) => new CertificateAuthority(secret).certificate('https');

/** Opens a port that echoes each request's body, and admits four connections. */
async function serve(options: Partial<HttpTlsOptions> = {}, getSecret = () => 'secret') {
  const seen = { requests: 0, errors: 0 };
  const log = { ...silentLog, error: () => seen.errors++ };
  const tls = (await openHttpTls({ ...exposed, ...options }, getSecret, log))!;
  const http = openHttp(tls, { ...limits, httpConnections: 4 });
  onTestFinished(() => http.close());
  const port = await reservePort();
  http.listen(
    { host, port, bodyBytesMax: 1e7 },
    ({ body }, reply) => {
      seen.requests++;
      reply({ status: 200, contentType: 'application/octet-stream', body });
    },
    expect.fail,
  );
  /** Resolves with the certificate's subject, or with the code of the error. */
  const verify = (ca: string, servername = 'head') => {
    const socket = connect({ host, port, ca, servername });
    return once(socket, 'secureConnect')
      .then(
        () => socket.getPeerCertificate().subject.CN,
        ({ code }) => code,
      )
      .finally(() => socket.destroy());
  };
  return { tls, port, seen, verify };
}

test.each<Partial<HttpTlsOptions>>([{ httpTls: 'off' }, { listenHosts: [host, '::1'] }])(
  'there is no TLS with %j',
  async (options) => {
    expect(await openHttpTls({ ...exposed, ...options }, () => 's', silentLog)).toBeUndefined();
  },
);

test('one port serves local plaintext and TLS, and nothing is sent to another certificate', async () => {
  const { tls, port, seen } = await serve();
  const body = { text: 'x'.repeat(1e6) };
  const url = `https://${host}:${port}`;
  const { fingerprint } = tls.identity;
  const expectRefusal = () =>
    expect(post({ url, fingerprint: 'AB' }, body)).rejects.toThrow("is not the agent's");
  await expectRefusal();
  await expect(post({ url }, body)).rejects.toThrow('unable to verify');
  for (const location of [
    { url: `http://${host}:${port}` },
    { url, fingerprint },
    { url, fingerprint },
  ])
    expect(await post(location, body)).toEqual(body);
  // This time on a connection that is reused.
  await expectRefusal();
  expect(seen.requests).toBe(3);
});

test("an issued certificate has only the server's names, and follows the secret", async () => {
  let secret = 'old';
  const { verify } = await serve({}, () => secret);
  expect(await verify(await getCa('old'))).toBe('mesozoo server');
  expect(await verify(await getCa('old'), 'other')).toBe('ERR_TLS_CERT_ALTNAME_INVALID');
  secret = 'new';
  await expect.poll(async () => verify(await getCa('new'))).toBe('mesozoo server');
});

test("an operator's certificate is reloaded, but not with a wrong key", async () => {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-https-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const authority = createAuthority(directory, 'authority');
  const ca = readFileSync(authority.certificate, 'utf8');
  const files = { httpCert: join(directory, 'cert'), httpKey: join(directory, 'key') };
  const install = (name: string) => {
    const keys = authority.sign(name, `/CN=${name}`, { alternativeNames: 'DNS:head' });
    cpSync(keys.certificate, files.httpCert);
    cpSync(keys.keyAndCertificate, files.httpKey);
  };
  install('first');
  const { verify, seen } = await serve(files);
  writeFileSync(files.httpKey, generateHttpsKey().pem);
  await expect(serve(files)).rejects.toThrow('the key does not match');
  await expect.poll(() => seen.errors).toBe(1);
  expect(await verify(ca)).toBe('first');
  install('second');
  await expect.poll(() => verify(ca)).toBe('second');
});

test.each(['', '\x16'])('connections that stall after %j count against the limit', async (text) => {
  const { port, verify } = await serve();
  const sockets = Array.from({ length: 10 }, () => connectPlain(port, host));
  for (const socket of sockets)
    socket
      .on('error', () => undefined)
      .resume()
      .write(text);
  await expect.poll(() => sockets.filter(({ closed }) => !closed).length).toBe(4);
  expect(await verify(await getCa('secret'))).toBe('mesozoo server');
});
