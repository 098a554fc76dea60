/**
 * The cluster's certificate authorities. Their keys are derived from the system secret, so every
 * host with a coord or master can act as the same CAs, and none is a single point of failure. This
 * module is slow to load: import it only to issue certificates.
 */
import 'reflect-metadata';
import {
  createPrivateKey,
  createPublicKey,
  hkdfSync,
  type KeyObject,
  randomBytes,
  type X509Certificate,
} from 'node:crypto';
import { isIP } from 'node:net';
import * as x509 from '@peculiar/x509';
import { fingerprintKey } from './host-key.ts';
import { HTTPS_BACKDATE_MS, readLifetimeMs } from './renewal.ts';

/** `prefix` precedes the 32-byte private key in PKCS #8 (RFC 8410 and RFC 5915). */
const ED25519 = { name: 'Ed25519', prefix: '302e020100300506032b657004220420' };
const P256 = {
  name: 'ECDSA',
  namedCurve: 'P-256',
  hash: 'SHA-256',
  prefix: '3041020100301306072a8648ce3d020106082a8648ce3d030107042730250201010420',
};

/**
 * `hosts` certifies host keys, for NATS. `https` certifies the HTTP ports of hosts with a coord or
 * master; browsers reject Ed25519. `agents` certifies those of agent-only hosts, which choose their
 * own addresses and could otherwise obtain a certificate for a master's.
 */
const kinds = {
  hosts: { name: 'mesozoo', purpose: 'certificate authority', algorithm: ED25519 },
  https: { name: 'mesozoo HTTPS', purpose: 'HTTPS authority', algorithm: P256 },
  agents: { name: 'mesozoo agents', purpose: 'agent HTTPS authority', algorithm: P256 },
} as const;
type Kind = keyof typeof kinds;

/**
 * Every server certificate includes these names. With the first, a NATS client can accept any
 * server of the cluster; with the second, the two NATS servers of a host connect to each other.
 */
const LOCAL_NAMES = ['localhost', '127.0.0.1'];
/** A host without a battery-backed clock starts in 1970. The end is from RFC 5280, 4.1.2.5. */
const ALWAYS = { notBefore: new Date(0), notAfter: new Date('9999-12-31T23:59:59Z') };

export interface CertificateRequest {
  /** The certificate's common name. */
  readonly name: string;
  readonly publicKey: KeyObject;
  /**
   * The server's host name or IP address. Without it, the certificate is valid only for clients.
   */
  readonly serverAddress?: string | undefined;
  /** Defaults to the configured lifetime. May be infinite. */
  readonly lifetimeMs?: number;
}

export class CertificateAuthority {
  /** Changes with the signing secret and with the trusted ones. It is not secret. */
  readonly id: string;
  private readonly secrets: readonly [signing: string, ...others: string[]];

  /** The CAs of `otherSecrets` sign nothing, but are trusted too. */
  constructor(signingSecret: string, otherSecrets: readonly string[] = []) {
    this.secrets = [signingSecret, ...otherSecrets];
    this.id = this.secrets.map((secret) => deriveIssuer(secret, 'hosts').name).join();
  }

  /** Returns the certificates of all trusted CAs of a kind, as a PEM bundle. */
  async certificate(kind: Kind = 'hosts'): Promise<string> {
    const certificates = this.secrets.map((secret) => {
      const issuer = deriveIssuer(secret, kind);
      return sign(issuer, createPublicKey(issuer.key), {
        subject: issuer.name,
        // ECDSA signatures are random, and different certificates must not share a serial number.
        ...(kind === 'hosts' && { serialNumber: '01' }),
        extensions: [
          new x509.BasicConstraintsExtension(true, 0, true),
          new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
        ],
      });
    });
    return (await Promise.all(certificates)).join('');
  }

  /** Whether the signing CA has issued this host certificate. */
  hasIssued(certificate: X509Certificate): boolean {
    return certificate.verify(createPublicKey(deriveIssuer(this.secrets[0], 'hosts').key));
  }

  /** Returns a host certificate in PEM. */
  issue(request: CertificateRequest): Promise<string> {
    const { name, publicKey, serverAddress, lifetimeMs = readLifetimeMs() } = request;
    const { clientAuth, serverAuth } = x509.ExtendedKeyUsage;
    return this.signLeaf('hosts', publicKey, {
      subject: `CN=${name}`,
      ...(Number.isFinite(lifetimeMs) && { notAfter: new Date(Date.now() + lifetimeMs) }),
      extensions:
        serverAddress === undefined
          ? [new x509.ExtendedKeyUsageExtension([clientAuth])]
          : [
              new x509.ExtendedKeyUsageExtension([clientAuth, serverAuth]),
              buildAlternativeNames([serverAddress]),
            ],
    });
  }

  /** Returns a server certificate in PEM, for a P-256 key and these host names or addresses. */
  issueHttps(kind: 'https' | 'agents', key: KeyObject, names: readonly string[]): Promise<string> {
    return this.signLeaf(kind, key, {
      subject: 'CN=mesozoo server',
      notBefore: new Date(Math.max(0, Date.now() - HTTPS_BACKDATE_MS)),
      notAfter: new Date(Date.now() + readLifetimeMs()),
      extensions: [
        new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth]),
        buildAlternativeNames(names),
      ],
    });
  }

  private async signLeaf(kind: Kind, key: KeyObject, fields: Fields): Promise<string> {
    const issuer = deriveIssuer(this.secrets[0], kind);
    const issuerKey = toWebCryptoKey(createPublicKey(issuer.key), issuer);
    return sign(issuer, key, {
      ...fields,
      extensions: [
        new x509.BasicConstraintsExtension(false, undefined, true),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
        await x509.AuthorityKeyIdentifierExtension.create(issuerKey),
        ...fields.extensions,
      ],
    });
  }
}

type Issuer = ReturnType<typeof deriveIssuer>;

interface Fields extends Partial<typeof ALWAYS> {
  readonly subject: string;
  readonly serialNumber?: string;
  readonly extensions: readonly x509.Extension[];
}

async function sign(issuer: Issuer, key: KeyObject, fields: Fields): Promise<string> {
  const publicKey = toWebCryptoKey(key, issuer);
  const certificate = await x509.X509CertificateGenerator.create({
    serialNumber: `01${randomBytes(15).toString('hex')}`,
    ...ALWAYS,
    ...fields,
    issuer: issuer.name,
    publicKey,
    signingKey: toWebCryptoKey(issuer.key, issuer),
    signingAlgorithm: issuer.algorithm,
    extensions: [...fields.extensions, await x509.SubjectKeyIdentifierExtension.create(publicKey)],
  });
  return `${certificate.toString('pem')}\n`;
}

function buildAlternativeNames(names: readonly string[]): x509.Extension {
  return new x509.SubjectAlternativeNameExtension(
    [...new Set([...names, ...LOCAL_NAMES])].map((value) => ({
      type: isIP(value) === 0 ? 'dns' : 'ip',
      value,
    })),
  );
}

function deriveIssuer(secret: string, kind: Kind) {
  const { name, purpose, algorithm } = kinds[kind];
  const key = deriveKey(secret, purpose, algorithm);
  return { key, algorithm, name: `CN=${name} ${fingerprintKey(key).toString('hex', 0, 8)}` };
}

function deriveKey(secret: string, purpose: string, algorithm: typeof ED25519): KeyObject {
  const seed = Buffer.from(hkdfSync('sha256', secret, '', `mesozoo: ${purpose}`, 32));
  // Keeps the scalar below the order of the curve.
  if (algorithm === P256) seed[0]! &= 0x7f;
  return createPrivateKey({
    key: Buffer.concat([Buffer.from(algorithm.prefix, 'hex'), seed]),
    format: 'der',
    type: 'pkcs8',
  });
}

function toWebCryptoKey(key: KeyObject, { algorithm }: Issuer) {
  return key.toCryptoKey(algorithm, true, [key.type === 'private' ? 'sign' : 'verify']);
}
