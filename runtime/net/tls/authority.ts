/**
 * The cluster's certificate authority. Its keys are derived from the system secret, so every host
 * with a coord or master can act as the same CA, and none is a single point of failure. This module
 * is slow to load: import it only to issue certificates.
 */
import 'reflect-metadata';
import {
  createPrivateKey,
  createPublicKey,
  hkdfSync,
  type KeyObject,
  randomBytes,
} from 'node:crypto';
import { isIP } from 'node:net';
import * as x509 from '@peculiar/x509';
import { fingerprintKey } from './host-key.ts';

/**
 * Every server certificate includes this name, so that a client can accept any server of the
 * cluster.
 */
const ANY_SERVER = 'localhost';
const ALGORITHM = { name: 'Ed25519' };
/** The bytes that precede the 32-byte private key in PKCS #8 (RFC 8410). */
const PKCS8_PREFIX = Buffer.from('302e020100300506032b657004220420', 'hex');
/**
 * Certificates never expire: a host without a battery-backed clock starts in 1970, and an expiry
 * would stop a healthy cluster. A certificate is revoked by removing its key from the host
 * registry. The end date is from RFC 5280, 4.1.2.5.
 */
const VALIDITY = { notBefore: new Date(0), notAfter: new Date('9999-12-31T23:59:59Z') };

export interface CertificateRequest {
  /** The certificate's common name. */
  readonly name: string;
  readonly publicKey: KeyObject;
  /**
   * The server's host name or IP address. Without it, the certificate is valid only for clients.
   */
  readonly serverAddress?: string | undefined;
}

export class CertificateAuthority {
  /** The key that join servers present and join tokens pin. */
  readonly joinServerKey: KeyObject;
  private readonly key: KeyObject;
  private readonly name: string;

  constructor(systemSecret: string) {
    this.key = deriveKey(systemSecret, 'mesozoo: certificate authority');
    this.joinServerKey = deriveKey(systemSecret, 'mesozoo: join server');
    this.name = `CN=mesozoo ${fingerprintKey(this.key).toString('hex', 0, 8)}`;
  }

  /** Returns the CA's own certificate in PEM. It is identical on every host. */
  certificate(): Promise<string> {
    return this.sign(this.name, createPublicKey(this.key), '01', [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
    ]);
  }

  /** Returns the certificate in PEM. */
  async issue({ name, publicKey, serverAddress }: CertificateRequest): Promise<string> {
    const { clientAuth, serverAuth } = x509.ExtendedKeyUsage;
    // The two NATS servers of one host connect to each other on loopback.
    const names = [...new Set([serverAddress ?? ANY_SERVER, ANY_SERVER, '127.0.0.1'])].map(
      (value) => ({
        type: isIP(value) === 0 ? ('dns' as const) : ('ip' as const),
        value,
      }),
    );
    return this.sign(`CN=${name}`, publicKey, `01${randomBytes(15).toString('hex')}`, [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      await x509.AuthorityKeyIdentifierExtension.create(toWebCryptoKey(createPublicKey(this.key))),
      ...(serverAddress === undefined
        ? [new x509.ExtendedKeyUsageExtension([clientAuth])]
        : [
            new x509.ExtendedKeyUsageExtension([clientAuth, serverAuth]),
            new x509.SubjectAlternativeNameExtension(names),
          ]),
    ]);
  }

  private async sign(
    subject: string,
    key: KeyObject,
    serialNumber: string,
    extensions: readonly x509.Extension[],
  ): Promise<string> {
    const publicKey = toWebCryptoKey(key);
    const certificate = await x509.X509CertificateGenerator.create({
      subject,
      issuer: this.name,
      serialNumber,
      publicKey,
      ...VALIDITY,
      signingKey: toWebCryptoKey(this.key),
      signingAlgorithm: ALGORITHM,
      extensions: [...extensions, await x509.SubjectKeyIdentifierExtension.create(publicKey)],
    });
    return `${certificate.toString('pem')}\n`;
  }
}

function deriveKey(systemSecret: string, purpose: string): KeyObject {
  const seed = Buffer.from(hkdfSync('sha256', systemSecret, '', purpose, 32));
  return createPrivateKey({
    key: Buffer.concat([PKCS8_PREFIX, seed]),
    format: 'der',
    type: 'pkcs8',
  });
}

function toWebCryptoKey(key: KeyObject) {
  return key.toCryptoKey(ALGORITHM, true, [key.type === 'private' ? 'sign' : 'verify']);
}
