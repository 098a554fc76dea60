/** A certificate authority for tests. It runs openssl in a directory that the test removes. */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export interface Keys {
  /** The path of the certificate, in PEM format. */
  readonly certificate: string;
  /** The path of one PEM file with both key and certificate, as ZooKeeper expects. */
  readonly keyAndCertificate: string;
  /** The path of the same key and certificate in PKCS12 format. */
  readonly pkcs12: string;
}

export interface Authority {
  readonly certificate: string;
  /** `subject` is in openssl's format, least specific part first: `/O=Example/CN=client`. */
  sign(name: string, subject: string, options?: SignOptions): Keys;
  /** Writes a certificate revocation list in PEM format, and returns its path. */
  createRevocationList(name: string, revoked: readonly Keys[]): string;
}

export interface SignOptions {
  /** `URI:spiffe://example/one,DNS:one` */
  readonly alternativeNames?: string;
}

export const storePassword = 'store-secret';

export function createAuthority(directory: string, name: string): Authority {
  const openssl = (...args: readonly string[]) =>
    execFileSync('openssl', args, { cwd: directory, stdio: 'pipe' });
  const newKey = ['-newkey', 'rsa:2048', '-nodes', '-utf8', '-multivalue-rdn'];
  const days = ['-days', '2'];
  openssl(
    ...['req', '-x509', ...newKey, ...days, '-subj', `/CN=${name}`],
    ...['-keyout', `${name}.key`, '-out', `${name}.pem`],
  );
  return {
    certificate: join(directory, `${name}.pem`),
    sign(keyName, subject, { alternativeNames } = {}) {
      const extensions = alternativeNames === undefined ? '' : `subjectAltName=${alternativeNames}`;
      writeFileSync(join(directory, `${keyName}.ext`), extensions);
      openssl(
        'req',
        ...newKey,
        '-subj',
        subject,
        '-keyout',
        `${keyName}.key`,
        '-out',
        `${keyName}.csr`,
      );
      openssl(
        ...['x509', '-req', '-in', `${keyName}.csr`, '-CA', `${name}.pem`, '-CAkey', `${name}.key`],
        ...['-CAcreateserial', '-out', `${keyName}.crt`, '-extfile', `${keyName}.ext`, ...days],
      );
      const both = join(directory, `${keyName}.pem`);
      const read = (suffix: string) =>
        readFileSync(join(directory, `${keyName}.${suffix}`), 'utf8');
      writeFileSync(both, read('key') + read('crt'));
      openssl(
        ...['pkcs12', '-export', '-in', `${keyName}.pem`, '-out', `${keyName}.p12`],
        ...['-passout', `pass:${storePassword}`],
      );
      return {
        certificate: join(directory, `${keyName}.crt`),
        keyAndCertificate: both,
        pkcs12: join(directory, `${keyName}.p12`),
      };
    },
    createRevocationList(list, revoked) {
      const index = join(directory, `${list}.index`);
      writeFileSync(index, '');
      writeFileSync(
        join(directory, `${list}.cnf`),
        `[ca]\ndefault_ca=own\n[own]\ndatabase=${index}\ndefault_md=sha256\ndefault_crl_days=2\n`,
      );
      const caFiles = ['-keyfile', `${name}.key`, '-cert', `${name}.pem`];
      const ca = ['ca', '-config', `${list}.cnf`, ...caFiles];
      for (const { certificate } of revoked) openssl(...ca, '-revoke', certificate);
      openssl(...ca, '-gencrl', '-out', `${list}.crl`);
      return join(directory, `${list}.crl`);
    },
  };
}

/** Creates a trust store like keytool's: PKCS12 without a key. */
export function createPkcs12TrustStore(directory: string, certificate: string): string {
  const path = join(directory, 'trust.p12');
  execFileSync('openssl', [
    ...['pkcs12', '-export', '-nokeys', '-in', certificate, '-out', path],
    ...['-passout', `pass:${storePassword}`],
  ]);
  return path;
}
