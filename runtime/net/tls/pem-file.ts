/** Checks a user's PEM file before a handshake, whose error would name neither the file nor the cause. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { MesozooError } from '#protocol/core/errors.ts';
import { tryRead } from '../../basics/try-read.ts';
import { decodePem } from '../../basics/user-text.ts';

/** Only functions name `node:crypto`, so that the bundle of the commands loads it on demand. */
const kinds = {
  certificate: { name: 'certificate', parse: (pem: string) => new X509Certificate(pem) },
  key: { name: 'unencrypted private key', parse: (pem: string) => createPrivateKey(pem) },
};

/** Returns the file's text. Throws BAD_ARGUMENT, which quotes nothing from it. */
export function parsePemFile(bytes: Uint8Array, path: string, kind: keyof typeof kinds): string {
  const pem = decodePem(bytes, path);
  const { name, parse } = kinds[kind];
  if (tryRead(() => parse(pem)) !== undefined) return pem;
  throw new MesozooError(
    'BAD_ARGUMENT',
    `${path} has no ${name} in PEM: copy it again, with its lines from -----BEGIN to -----END unchanged`,
  );
}
