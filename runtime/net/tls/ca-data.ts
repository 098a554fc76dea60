/**
 * Encodes the CA certificate of the NATS servers as one string for MESOZOO_CA, like kubeconfig's
 * `certificate-authority-data`. It can be passed in the environment to hosts that have none of the
 * cluster's files.
 */
import { MesozooError } from '../../../protocol/core/errors.ts';

export function encodeCaData(pem: string): string {
  return pem.replace(/-----[A-Z ]+-----|\s/g, '');
}

/** Returns the TLS settings from MESOZOO_CA, which is a path or CA data. Throws BAD_ARGUMENT. */
export function readCaFromEnv(env: Readonly<Record<string, string | undefined>>): {
  readonly ca?: string;
  readonly caPem?: string;
} {
  const value = env.MESOZOO_CA;
  if (!value) return {};
  if (value.startsWith('/')) return { ca: value };
  if (!/^MI[A-Za-z0-9+/]+=*$/.test(value))
    throw new MesozooError(
      'BAD_ARGUMENT',
      'MESOZOO_CA: expected the absolute path of a PEM file, or the value that "mesozoo whoami --env" prints',
    );
  const lines = value.match(/.{1,64}/g)!.join('\n');
  return { caPem: `-----BEGIN CERTIFICATE-----\n${lines}\n-----END CERTIFICATE-----\n` };
}
