import { describe, expect, it } from 'vitest';
import type { SecureClientSettings } from './settings.ts';
import { parseZooCfg } from './zoo-cfg.ts';

const least = 'secureClientPort=2281\nssl.keyStore.location=/k.pem\n';
const secureOf = (...lines: readonly string[]) =>
  parseZooCfg(least + lines.join('\n')).settings.secure as SecureClientSettings;

describe('TLS in a zoo.cfg', () => {
  it('needs a port and a key store, and has ZooKeeper’s defaults', () => {
    expect(parseZooCfg('ssl.keyStore.location=/k.pem').settings.secure).toBeUndefined();
    expect(secureOf('ssl.keyStore.password=p')).toEqual({
      port: 2281,
      isUnified: false,
      address: undefined,
      keyStore: { path: '/k.pem', password: 'p', passwordPath: undefined },
      trustStore: undefined,
      clientAuth: 'need',
      protocols: [],
      cipherSuites: [],
      detectionTimeoutMs: 5_000,
      reloadsFiles: false,
      revocationsPath: undefined,
      verifiesClientAddress: false,
    });
  });

  it('supports the further options', () => {
    expect(
      secureOf(
        ...['ssl.clientAuth=WANT', 'zookeeper.client.certReload=true', 'ssl.crl=true'],
        ...['ssl.crl.location=/r.crl', 'ssl.ocsp=false', 'ssl.handshakeDetectionTimeoutMillis=9'],
      ),
    ).toMatchObject({
      clientAuth: 'want',
      reloadsFiles: true,
      revocationsPath: '/r.crl',
      detectionTimeoutMs: 9,
    });
  });

  it('uses the protocol list, or else the single protocol', () => {
    expect(secureOf('ssl.protocol=TLSv1.3').protocols).toEqual(['TLSv1.3']);
    expect(secureOf('ssl.protocol=TLS').protocols).toEqual([]);
    expect(secureOf('ssl.protocol=TLSv1.3', 'ssl.enabledProtocols=TLSv1.2').protocols).toEqual([
      'TLSv1.2',
    ]);
  });

  it('verifies client addresses only if hostname verification is on', () => {
    const client = 'ssl.clientHostnameVerification=true';
    expect(secureOf(client).verifiesClientAddress).toBe(true);
    expect(secureOf(client, 'ssl.hostnameVerification=false').verifiesClientAddress).toBe(false);
    expect(secureOf('ssl.hostnameVerification=true').verifiesClientAddress).toBe(false);
  });

  it.each([
    ['ssl.clientAuth=perhaps', 'line 1: ssl.clientAuth: expected none, want or need'],
    ['secureClientPort=2281', 'line 1: secureClientPort: needs ssl.keyStore.location'],
    ['client.portUnification=true', 'line 1: client.portUnification: needs ssl.keyStore.location'],
    ['ssl.keyStore.type=JKS', 'line 1: ssl.keyStore.type: expected PEM or PKCS12 (keytool'],
    ['client.certReload=often', 'line 1: client.certReload: expected true or false'],
    ['ssl.ocsp=true', 'line 1: ssl.ocsp: OCSP is not supported'],
    ['ssl.crl=true', 'line 1: ssl.crl: CRLs are not fetched from the network'],
    ['ssl.crl.location=/r.crl', 'line 1: ssl.crl.location: requires ssl.crl=true'],
    ['ssl.handshakeDetectionTimeoutMillis=0', 'Millis: expected an integer from 1'],
  ])('is rejected with key and line: %j', (text, message) => {
    expect(() => parseZooCfg(text)).toThrow(
      expect.objectContaining({
        code: 'BAD_ARGUMENT',
        message: expect.stringContaining(message) as string,
      }) as Error,
    );
  });
});
