/** The address under which others reach this machine. */
import { lookup } from 'node:dns/promises';
import { networkInterfaces } from 'node:os';

/**
 * That of `host`, on which the process listens. Where it listens on all, that of `hostname` if this machine has it, else
 * its first one: many machines call 127.0.1.1 by their own name.
 */
export async function ownIp(host: string, hostname: string): Promise<string> {
  if (host !== '0.0.0.0' && host !== '::') return (await addressesOf(host))[0] ?? '127.0.0.1';
  const own = Object.values(networkInterfaces())
    .flatMap((addresses = []) => addresses)
    .filter(({ internal, family }) => !internal && family === 'IPv4')
    .map(({ address }) => address);
  const named = own.length > 1 ? await addressesOf(hostname) : [];
  return named.find((address) => own.includes(address)) ?? own[0] ?? '127.0.0.1';
}

/** None for a name that is not known. */
export async function addressesOf(name: string): Promise<readonly string[]> {
  const found = await lookup(name, { all: true }).catch(() => []);
  return found.map(({ address }) => address);
}
