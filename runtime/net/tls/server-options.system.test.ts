import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { SecureClientSettings } from '#actors/coord/api/zookeeper/config/settings.ts';
import {
  createAuthority,
  createPkcs12TrustStore,
  type Keys,
  storePassword,
} from '#tests/support/certificates.ts';
import { toOpenSslCipher } from './cipher-suites.ts';
import { buildTlsServerOptions, listTlsFiles } from './server-options.ts';

const directory = mkdtempSync(join(tmpdir(), 'mesozoo-tls-options-'));
let keys: Keys;
let authority: string;
let revocations: () => string;
beforeAll(() => {
  const made = createAuthority(directory, 'authority');
  authority = made.certificate;
  keys = made.sign('server', '/CN=localhost');
  revocations = () => made.createRevocationList('revoked', [keys]);
});
afterAll(() => rmSync(directory, { recursive: true }));

function createFile(name: string, content: string | Buffer): string {
  const path = join(directory, name);
  writeFileSync(path, content);
  return path;
}

const store = (path: string, password?: string, passwordPath?: string) => ({
  path,
  password,
  passwordPath,
});

const complete = (more: Partial<SecureClientSettings>): SecureClientSettings => ({
  port: 2281,
  isUnified: false,
  address: undefined,
  keyStore: store(keys.keyAndCertificate),
  trustStore: undefined,
  clientAuth: 'need',
  protocols: [],
  cipherSuites: [],
  reloadsFiles: false,
  revocationsPath: undefined,
  verifiesClientAddress: false,
  detectionTimeoutMs: 5_000,
  ...more,
});
const options = (more: Partial<SecureClientSettings> = {}) => buildTlsServerOptions(complete(more));

describe('the keys of the secure port', () => {
  it('may be PEM or PKCS12, with an inline password or a password file', () => {
    const password = createFile('password', `${storePassword}\n`);
    expect(options()).toHaveProperty('cert');
    expect(options({ keyStore: store(keys.pkcs12, storePassword) })).toHaveProperty('pfx');
    expect(options({ keyStore: store(keys.pkcs12, 'wrong', password) })).toHaveProperty('pfx');
  });

  it('trust the certificates in a PEM file or in a store without keys', () => {
    const { ca } = options({ trustStore: store(authority) });
    expect(ca).toHaveLength(1);
    const trustStore = store(createPkcs12TrustStore(directory, authority), storePassword);
    expect(options({ trustStore }).ca).toEqual(ca);
  });

  it('may be saved as UTF-16', () => {
    const save = (path: string) =>
      createFile('utf16.pem', Buffer.from(`\uFEFF${readFileSync(path)}`, 'utf16le'));
    expect(options({ keyStore: store(save(keys.keyAndCertificate)) })).toEqual(options());
    expect(options({ trustStore: store(save(authority)) }).ca).toHaveLength(1);
    expect(options({ revocationsPath: save(revocations()) }).crl).toHaveLength(1);
  });

  it('trust a store of any size', () => {
    const bundle = createFile('bundle.pem', readFileSync(authority, 'utf8').repeat(1500));
    const trustStore = store(createPkcs12TrustStore(directory, bundle), storePassword);
    expect(options({ trustStore }).ca).toHaveLength(1500);
  });

  it('can include revocation lists', () => {
    const path = revocations();
    expect(options({ revocationsPath: path }).crl).toEqual([readFileSync(path, 'utf8').trim()]);
    const settings = {
      keyStore: store(keys.keyAndCertificate, 'x', 'word'),
      trustStore: store(authority),
    };
    expect(listTlsFiles({ ...complete(settings), revocationsPath: path })).toEqual([
      ...[keys.keyAndCertificate, 'word', authority, path],
    ]);
  });

  it.each([
    ['none', false, false],
    ['want', true, false],
    ['need', true, true],
  ] as const)('request a client certificate: %s', (clientAuth, requestCert, isNeeded) => {
    expect(options({ clientAuth })).toMatchObject({ requestCert, rejectUnauthorized: isNeeded });
  });

  const refused: readonly [what: string, () => Partial<SecureClientSettings>, message: RegExp][] = [
    [
      'a file that is not there',
      () => ({ keyStore: store('/nowhere.pem') }),
      /ssl\.keyStore\.location: .*\/nowhere\.pem/,
    ],
    [
      'a Java keystore',
      () => ({ keyStore: store(createFile('a.jks', Buffer.from('feedfeed00000002', 'hex'))) }),
      /is a Java keystore \(JKS\): convert it once with "keytool -importkeystore -srckeystore \S+\.jks -destkeystore \S+\.p12 /,
    ],
    [
      'something else',
      () => ({ trustStore: store(createFile('text', 'hello')) }),
      /ssl\.trustStore\.location: \S+ is neither PEM nor PKCS12/,
    ],
    [
      'a certificate without its key',
      () => ({ keyStore: store(keys.certificate) }),
      /ssl\.keyStore\.location: there is no private key in /,
    ],
    [
      'a wrong password',
      () => ({ keyStore: store(keys.pkcs12, 'wrong') }),
      /ssl\.keyStore\.location: \S+: mac verify failure/,
    ],
    [
      'a wrong password of what is trusted',
      () => ({ trustStore: store(createPkcs12TrustStore(directory, authority), 'wrong') }),
      /ssl\.trustStore\.location: .*is the password right\?/,
    ],
    [
      'a password file that is not there',
      () => ({ keyStore: store(keys.pkcs12, undefined, '/nowhere') }),
      /ssl\.keyStore\.passwordPath: .*\/nowhere/,
    ],
    [
      'no list of revocations',
      () => ({ revocationsPath: authority }),
      /ssl\.crl\.location: there is no certificate revocation list \(X509 CRL\) in /,
    ],
    [
      'a list that is cut short',
      () => ({
        revocationsPath: createFile(
          'cut.crl',
          '-----BEGIN X509 CRL-----\nMIIB\n-----END X509 CRL-----',
        ),
      }),
      /ssl\.crl\.location: \S+: /,
    ],
    [
      'a protocol',
      () => ({ protocols: ['SSLv3'] }),
      /ssl\.enabledProtocols: SSLv3 is not one of TLSv1,/,
    ],
    [
      'a suite',
      () => ({ cipherSuites: ['TLS_ROT13'] }),
      /ssl\.ciphersuites: unsupported cipher suite TLS_ROT13/,
    ],
  ];
  it.each(refused)('are rejected for %s', (_what, settings, message) => {
    expect(() => options(settings())).toThrow(
      expect.objectContaining({
        code: 'BAD_ARGUMENT',
        message: expect.stringMatching(message) as string,
      }) as Error,
    );
  });
});

it.each([
  ['TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256', 'ECDHE-RSA-AES128-GCM-SHA256'],
  ['TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA384', 'ECDHE-ECDSA-AES256-SHA384'],
  ['TLS_RSA_WITH_AES_128_CBC_SHA', 'AES128-SHA'],
  ['TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256', 'ECDHE-RSA-CHACHA20-POLY1305'],
  ['TLS_AES_128_GCM_SHA256', 'TLS_AES_128_GCM_SHA256'],
  ['ECDHE-RSA-AES128-GCM-SHA256', 'ECDHE-RSA-AES128-GCM-SHA256'],
  ['TLS_NULL_WITH_NULL_NULL', undefined],
])('the suite %s is %s in OpenSSL', (java, openSsl) => {
  expect(toOpenSslCipher(java)).toBe(openSsl);
});
