/**
 * The cluster's certificate authority. Its keys come from the system's secret, so every machine with a coord or a master
 * is the same authority, and none of them is missed. Heavy: import it when a certificate is to be made.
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
import { fingerprintOf } from './machine-key.ts';

/** Every server's certificate has this name too: whichever server of the cluster answers is the right one. */
const ANY_SERVER = 'localhost';
const ALGORITHM = { name: 'Ed25519' };
/** What stands before the 32 bytes of a private key in PKCS #8 (RFC 8410). */
const PKCS8_HEAD = Buffer.from('302e020100300506032b657004220420', 'hex');
/**
 * No clock decides: a machine without a battery begins in 1970, and a certificate that ended would stop a cluster that is
 * well. A certificate counts as long as its key stands in the tree. The end is that of RFC 5280, 4.1.2.5.
 */
const VALIDITY = { notBefore: new Date(0), notAfter: new Date('9999-12-31T23:59:59Z') };

export interface Holder {
  /** Becomes the common name. */
  readonly name: string;
  readonly publicKey: KeyObject;
  /** Of a server: the name or address under which it is reached. Without it the certificate is a client's only. */
  readonly serverAt?: string | undefined;
}

export class Authority {
  /** What doors show, and tokens pin. */
  readonly doorKey: KeyObject;
  private readonly key: KeyObject;
  private readonly name: string;

  constructor(systemSecret: string) {
    this.key = derivedKey(systemSecret, 'mesozoo: certificate authority');
    this.doorKey = derivedKey(systemSecret, 'mesozoo: door for machines');
    this.name = `CN=mesozoo ${fingerprintOf(this.key).toString('hex', 0, 8)}`;
  }

  /** Its own, in PEM; the same on every machine. */
  certificate(): Promise<string> {
    return this.sign(this.name, createPublicKey(this.key), '01', [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
    ]);
  }

  /** In PEM. */
  async issue({ name, publicKey, serverAt }: Holder): Promise<string> {
    const { clientAuth, serverAuth } = x509.ExtendedKeyUsage;
    // The two NATS servers of a machine reach each other on loopback.
    const names = [...new Set([serverAt ?? ANY_SERVER, ANY_SERVER, '127.0.0.1'])].map((value) => ({
      type: isIP(value) === 0 ? ('dns' as const) : ('ip' as const),
      value,
    }));
    return this.sign(`CN=${name}`, publicKey, `01${randomBytes(15).toString('hex')}`, [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      await x509.AuthorityKeyIdentifierExtension.create(webKeyOf(createPublicKey(this.key))),
      ...(serverAt === undefined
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
    const publicKey = webKeyOf(key);
    const certificate = await x509.X509CertificateGenerator.create({
      subject,
      issuer: this.name,
      serialNumber,
      publicKey,
      ...VALIDITY,
      signingKey: webKeyOf(this.key),
      signingAlgorithm: ALGORITHM,
      extensions: [...extensions, await x509.SubjectKeyIdentifierExtension.create(publicKey)],
    });
    return `${certificate.toString('pem')}\n`;
  }
}

function derivedKey(systemSecret: string, purpose: string): KeyObject {
  const seed = Buffer.from(hkdfSync('sha256', systemSecret, '', purpose, 32));
  return createPrivateKey({ key: Buffer.concat([PKCS8_HEAD, seed]), format: 'der', type: 'pkcs8' });
}

function webKeyOf(key: KeyObject) {
  return key.toCryptoKey(ALGORITHM, true, [key.type === 'private' ? 'sign' : 'verify']);
}
