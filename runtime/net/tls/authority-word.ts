/**
 * The authority that NATS' servers are checked against, as one word for MESOZOO_CA: it travels with a command's
 * environment to machines that have none of our files.
 */
import { MesozooError } from '../../../protocol/core/errors.ts';

export function authorityWord(pem: string): string {
  return pem.replace(/-----[A-Z ]+-----|\s/g, '');
}

/** TLS settings for an address that came with this environment. Throws BAD_ARGUMENT. */
export function authorityIn(env: Readonly<Record<string, string | undefined>>): {
  readonly ca?: string;
  readonly caPem?: string;
} {
  const given = env.MESOZOO_CA;
  if (!given) return {};
  if (given.startsWith('/')) return { ca: given };
  if (!/^MI[A-Za-z0-9+/]+=*$/.test(given))
    throw new MesozooError(
      'BAD_ARGUMENT',
      'MESOZOO_CA: expected the whole path of a PEM file, or what "mesozoo whoami --env" prints',
    );
  const lines = given.match(/.{1,64}/g)!.join('\n');
  return { caPem: `-----BEGIN CERTIFICATE-----\n${lines}\n-----END CERTIFICATE-----\n` };
}
