/**
 * Builds the node:tls options for the secure ZooKeeper client port from the zoo.cfg settings and
 * the files that they name.
 */
import { constants, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createSecureContext, type SecureContextOptions, type TlsOptions } from 'node:tls';
import type {
  SecureClientSettings,
  StoreSettings,
} from '#actors/coord/api/zookeeper/config/settings.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { decodePem, decodeSecret } from '../../basics/user-text.ts';
import { toOpenSslCipher } from './cipher-suites.ts';
import { LegacyEncryptionError, readPkcs12Certificates } from './pkcs12-certificates.ts';

/**
 * Throws BAD_ARGUMENT naming the zoo.cfg key. For an unsupported store, the message explains how to
 * convert it.
 */
export function buildTlsServerOptions(settings: SecureClientSettings): TlsOptions {
  const { clientAuth, keyStore, trustStore } = settings;
  const options: TlsOptions = {
    ...loadIdentity(keyStore),
    ...(trustStore !== undefined && { ca: loadTrustedCertificates(trustStore) }),
    ...loadRevocationLists(settings.revocationsPath),
    ...buildProtocolOptions(settings.protocols),
    ...buildCipherOptions(settings.cipherSuites),
    requestCert: clientAuth !== 'none',
    // With `want`, a certificate may be missing but not invalid; the listener checks that.
    rejectUnauthorized: clientAuth === 'need',
  };
  try {
    createSecureContext(options);
  } catch (cause) {
    throw configError(
      'ssl.keyStore.location',
      `${keyStore.path}: ${(cause as Error).message}`,
      cause,
    );
  }
  return options;
}

function configError(key: string, message: string, cause?: unknown): MesozooError {
  return new MesozooError('BAD_ARGUMENT', `zoo.cfg: ${key}: ${message}`, { cause });
}

// ── Stores ──────────────────────────────────────────────────────────────────────────────────────────────────

type StoreKey = 'ssl.keyStore' | 'ssl.trustStore';

interface Store {
  readonly kind: 'pem' | 'pkcs12';
  readonly bytes: Buffer;
  readonly password: string;
}

const PEM_BEGIN = '-----BEGIN';
const SEQUENCE = 0x30;
/** The magic numbers of JKS and JCEKS. */
const javaMagics: readonly number[] = [0xfeedfeed, 0xcececece];

function readStore(key: StoreKey, settings: StoreSettings): Store {
  const bytes = readFile(`${key}.location`, settings.path);
  const password = readPassword(key, settings);
  if (bytes.includes(PEM_BEGIN) || bytes.includes(Buffer.from(PEM_BEGIN, 'utf16le')))
    return { kind: 'pem', bytes: Buffer.from(decodePem(bytes, settings.path)), password };
  if (bytes.length >= 4 && javaMagics.includes(bytes.readUInt32BE(0))) {
    const converted = settings.path.replace(/(\.\w+)?$/, '.p12');
    throw configError(
      `${key}.location`,
      `${settings.path} is a Java keystore (JKS): convert it once with "keytool -importkeystore ` +
        `-srckeystore ${settings.path} -destkeystore ${converted} -deststoretype PKCS12", and use ${converted}`,
    );
  }
  if (bytes[0] === SEQUENCE) return { kind: 'pkcs12', bytes, password };
  throw configError(`${key}.location`, `${settings.path} is neither PEM nor PKCS12`);
}

/** Lists all files that `buildTlsServerOptions` reads. */
export function listTlsFiles(settings: SecureClientSettings): readonly string[] {
  const { keyStore, trustStore, revocationsPath } = settings;
  const stores = [keyStore, trustStore].flatMap((store) => [store?.path, store?.passwordPath]);
  return [...stores, revocationsPath].filter((path) => path !== undefined);
}

/** As in ZooKeeper, a password file takes precedence over an inline password. */
function readPassword(key: StoreKey, { password, passwordPath }: StoreSettings): string {
  if (passwordPath === undefined) return password ?? '';
  return decodeSecret(readFile(`${key}.passwordPath`, passwordPath), passwordPath);
}

function readFile(key: string, path: string): Buffer {
  try {
    return readFileSync(path);
  } catch (cause) {
    throw configError(key, (cause as Error).message, cause);
  }
}

function loadIdentity(settings: StoreSettings): SecureContextOptions {
  const { kind, bytes, password } = readStore('ssl.keyStore', settings);
  if (kind === 'pkcs12') return { pfx: bytes, passphrase: password };
  const text = bytes.toString();
  for (const [label, pattern] of [
    ['certificate', /-----BEGIN CERTIFICATE-----/],
    ['private key', /-----BEGIN (\w+ )*PRIVATE KEY-----/],
  ] as const)
    if (!pattern.test(text))
      throw configError('ssl.keyStore.location', `there is no ${label} in ${settings.path}`);
  return { key: bytes, cert: bytes, ...(password !== '' && { passphrase: password }) };
}

/**
 * Parses each certificate separately and returns them in PEM, because Node silently ignores invalid
 * ones.
 */
function loadTrustedCertificates(settings: StoreSettings): string[] {
  const { kind, bytes, password } = readStore('ssl.trustStore', settings);
  const key = 'ssl.trustStore.location';
  try {
    const found =
      kind === 'pkcs12'
        ? readPkcs12Certificates(bytes, password)
        : (bytes.toString().match(/-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----/gs) ??
          []);
    if (found.length === 0) throw new RangeError('the store contains no certificate');
    return found.map((each) => new X509Certificate(each).toString());
  } catch (cause) {
    if (cause instanceof LegacyEncryptionError)
      throw configError(
        key,
        `${settings.path} uses legacy encryption: convert it once with "openssl pkcs12 -legacy ` +
          `-nokeys -in ${settings.path} -out trust.pem", and use trust.pem`,
        cause,
      );
    const hint = kind === 'pkcs12' ? '; is the password right?' : '';
    throw configError(key, `${settings.path}: ${(cause as Error).message}${hint}`, cause);
  }
}

/** Validates each CRL separately. Once any is set, OpenSSL requires a current CRL from every CA. */
function loadRevocationLists(path: string | undefined): SecureContextOptions {
  if (path === undefined) return {};
  const key = 'ssl.crl.location';
  const crl =
    decodePem(readFile(key, path), path).match(
      /-----BEGIN X509 CRL-----.*?-----END X509 CRL-----/gs,
    ) ?? [];
  if (crl.length === 0)
    throw configError(key, `there is no certificate revocation list (X509 CRL) in ${path}`);
  for (const each of crl)
    try {
      createSecureContext({ crl: each });
    } catch (cause) {
      throw configError(key, `${path}: ${(cause as Error).message}`, cause);
    }
  return { crl };
}

// ── Protocols and ciphers ───────────────────────────────────────────────────────────────────────────────────

const protocolSwitches: Readonly<Record<string, number>> = {
  TLSv1: constants.SSL_OP_NO_TLSv1,
  'TLSv1.1': constants.SSL_OP_NO_TLSv1_1,
  'TLSv1.2': constants.SSL_OP_NO_TLSv1_2,
  'TLSv1.3': constants.SSL_OP_NO_TLSv1_3,
};

function buildProtocolOptions(names: readonly string[]): SecureContextOptions {
  if (names.length === 0) return {};
  const known = Object.keys(protocolSwitches);
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined)
    throw configError('ssl.enabledProtocols', `${unknown} is not one of ${known.join(', ')}`);
  const off = known.filter((name) => !names.includes(name));
  return {
    minVersion: 'TLSv1',
    maxVersion: 'TLSv1.3',
    secureOptions: off.reduce((sum, name) => sum | (protocolSwitches[name] as number), 0),
  };
}

function buildCipherOptions(names: readonly string[]): SecureContextOptions {
  if (names.length === 0) return {};
  const ciphers = names.map((name) => {
    const found = toOpenSslCipher(name);
    if (found === undefined)
      throw configError('ssl.ciphersuites', `unsupported cipher suite ${name}`);
    return found;
  });
  return { ciphers: ciphers.join(':'), honorCipherOrder: true };
}
