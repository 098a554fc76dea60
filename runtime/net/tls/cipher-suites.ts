/** Translates Java's cipher suite names, which zoo.cfg uses, to OpenSSL's. */
import { getCiphers } from 'node:tls';

/** Returns undefined for a suite that Node does not support. OpenSSL names are accepted too. */
export function toOpenSslCipher(name: string): string | undefined {
  const known = new Set(getCiphers().map((each) => each.toUpperCase()));
  const upper = name.toUpperCase();
  if (known.has(upper)) return upper;
  const converted = upper
    .replace(/^(TLS|SSL)_/, '')
    .replace('_WITH_', '-')
    .replace(/AES_(\d+)/, 'AES$1')
    .replace(/_?CBC_?/, '_')
    .replace(/CHACHA20_POLY1305_SHA256$/, 'CHACHA20-POLY1305')
    .replaceAll('_', '-')
    .replace(/^RSA-/, '');
  return known.has(converted) ? converted : undefined;
}
