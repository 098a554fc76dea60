/**
 * Encodes the CA certificates of the NATS servers as one string for MESOZOO_CA, like kubeconfig's
 * `certificate-authority-data`. It can be passed in the environment to hosts that have none of the
 * cluster's files.
 */

import { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { MesozooError } from '#protocol/core/errors.ts';

/** Returns the concatenated DER certificates of a PEM bundle in base64. */
export function encodeCaData(pem: string): string {
  // Bundles have comments between their certificates.
  const bodies = pem.match(/(?<=-----BEGIN [A-Z ]*CERTIFICATE-----)[^-]+/g) ?? [];
  const parts = bodies.map((body) => Buffer.from(body, 'base64'));
  return Buffer.concat(parts).toString('base64');
}

/** Returns the TLS settings from MESOZOO_CA, which is a path or CA data. Throws BAD_ARGUMENT. */
export function readCaFromEnv(env: Readonly<Record<string, string | undefined>>): {
  readonly ca?: string;
  readonly caPem?: string;
} {
  const value = env.MESOZOO_CA;
  if (!value) return {};
  if (value.startsWith('/') || existsSync(value)) return { ca: value };
  const caPem = /^MI[A-Za-z0-9+/]+=*$/.test(value) ? decodeCaData(value) : undefined;
  if (caPem === undefined)
    throw new MesozooError(
      'BAD_ARGUMENT',
      'MESOZOO_CA: expected the path of a PEM file, or the value that "mesozoo whoami --env" prints',
    );
  return { caPem };
}

/** Returns undefined for truncated or damaged data. */
function decodeCaData(data: string): string | undefined {
  let pem = '';
  try {
    for (let rest = Buffer.from(data, 'base64'); rest.length > 0;) {
      const first = new X509Certificate(rest);
      pem += first.toString();
      rest = rest.subarray(first.raw.length);
    }
  } catch {
    return undefined;
  }
  return pem;
}
