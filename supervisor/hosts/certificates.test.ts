import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import { CertificateAuthority } from '#runtime/net/tls/authority.ts';
import { encodeCaData, readCaFromEnv } from '#runtime/net/tls/ca-data.ts';
import { isRenewalDue, readCertificate, readLifetimeMs } from '#runtime/net/tls/renewal.ts';
import { DataDirectory, type Secrets } from '../config/data-directory.ts';
import { CertificateRenewer, type CertificateRenewerDeps } from './certificates.ts';
import { buildTrustBundles } from './join/authority.ts';
import {
  type Enrollment,
  getTlsPaths,
  HTTPS_IDENTITY,
  loadOrCreateKey,
} from './model/enrollment.ts';

const DAY_MS = 86_400_000;

function createRenewer(
  secrets: () => Secrets | undefined,
  overrides: Partial<CertificateRenewerDeps> = {},
) {
  const data = new DataDirectory(mkdtempSync(join(tmpdir(), 'mesozoo-certificates-')));
  loadOrCreateKey(data);
  const stopping = new AbortController();
  onTestFinished(() => {
    stopping.abort();
    rmSync(data.path, { recursive: true });
  });
  const revisions = new Set<string | undefined>();
  const renewer = new CertificateRenewer({
    data,
    secrets,
    cluster: { configureNats: async (_, { revision }) => void revisions.add(revision) },
    signal: stopping.signal,
    exposesHttp: false,
    enrollment: () => ({ id: 'a', address: 'a', servers: [{}], hostSecret: 's' }) as Enrollment,
    loadJoinClient: () => Promise.reject(new MesozooError('CONNECTION_LOST')),
    reportError: () => undefined,
    ...overrides,
  });
  return { data, renewer, revisions };
}

test('a certificate is kept until the signing CA changes, and then NATS is reloaded', async () => {
  let system = 'old';
  const { data, renewer, revisions } = createRenewer(() => ({ system }) as Secrets);
  await renewer.prepare();
  await renewer.renew();
  expect(revisions.size).toBe(1);
  system = 'new';
  await renewer.renew();
  expect(revisions.size).toBe(2);
  const { cert, ca } = getTlsPaths(data);
  expect(readFileSync(ca, 'utf8')).toBe(await new CertificateAuthority('new').certificate());
  expect(readCertificate(cert)!.verify(readCertificate(ca)!.publicKey)).toBe(true);
});

test('an agent-only host can start while no join server responds', async () => {
  const { data, renewer } = createRenewer(() => undefined);
  await renewer.prepare();
  expect(readCertificate(data.resolve(HTTPS_IDENTITY))).toBeDefined();
});

test.each([365, -365])(
  'certificates from an issuer whose clock was off by %i days are replaced',
  async (days) => {
    const bundles = await buildTrustBundles(new CertificateAuthority('secret'));
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    let offsetMs = days * DAY_MS;
    const call = vi.fn(async () => ({
      bundles,
      certificate: `offset ${offsetMs}`,
      httpsCertificate: '',
      lifetimeMs: 90 * DAY_MS,
      nowMs: Date.now() + offsetMs,
    }));
    const { data, renewer } = createRenewer(() => undefined, {
      loadJoinClient: async () => ({ call }) as never,
    });
    await renewer.renew();
    offsetMs = 0;
    await vi.advanceTimersByTimeAsync(600_000);
    expect(readFileSync(getTlsPaths(data).cert, 'utf8')).toBe('offset 0');
    expect(call).toHaveBeenCalledTimes(2);
  },
);

test.each([
  [61, 2030, false],
  [59, 2030, true],
  [-1, 2030, true],
  [119, 2030, false],
  // Issued while the clock was 31 days ahead, so an HTTPS certificate is not valid yet.
  [121, 2030, true],
  [20_000, 2030, true],
  [20_000, 1970, false],
])('with %i of 90 days left in the year %i, renewal is due: %s', (days, year, isDue) => {
  const nowMs = Date.UTC(year, 0);
  expect(isRenewalDue(nowMs + days * DAY_MS, 90 * DAY_MS, nowMs)).toBe(isDue);
});

test.each(['0', '90d', '9999'])('a lifetime of %s days is rejected', (days) => {
  expect(() => readLifetimeMs({ MESOZOO_CERTIFICATE_DAYS: days })).toThrow('number of days');
});

test('MESOZOO_CA carries a bundle of several CAs', async () => {
  const caPem = await new CertificateAuthority('new', ['old']).certificate();
  expect(caPem.match(/BEGIN/g)).toHaveLength(2);
  expect(readCaFromEnv({ MESOZOO_CA: encodeCaData(caPem) })).toEqual({ caPem });
  const commented = caPem.replaceAll('-----BEGIN', '# Issuer: CN=Example\n$&');
  expect(encodeCaData(commented)).toBe(encodeCaData(caPem));
});
