/** Finds the IP address at which other hosts can reach this one. */
import { lookup } from 'node:dns/promises';
import { networkInterfaces } from 'node:os';

/**
 * Returns the address of `host`, the listen address. For a wildcard, returns the address of
 * `hostname` if it belongs to an external interface, otherwise the first external address: many
 * hosts resolve their own name to 127.0.1.1.
 */
export async function findLocalIp(host: string, hostname: string): Promise<string> {
  if (host !== '0.0.0.0' && host !== '::') return (await resolveAddresses(host))[0] ?? '127.0.0.1';
  const external = Object.values(networkInterfaces())
    .flatMap((addresses = []) => addresses)
    .filter(({ internal, family }) => !internal && family === 'IPv4')
    .map(({ address }) => address);
  const named = external.length > 1 ? await resolveAddresses(hostname) : [];
  return named.find((address) => external.includes(address)) ?? external[0] ?? '127.0.0.1';
}

/** Whether a server can listen on the address. It cannot on the public address of a host behind NAT. */
export function isLocalIp(ip: string): boolean {
  const own = Object.values(networkInterfaces()).flatMap((addresses = []) => addresses);
  return ip.startsWith('127.') || own.some(({ address }) => address === ip);
}

/** Resolves with an empty list for an unknown name. */
export async function resolveAddresses(name: string): Promise<readonly string[]> {
  const found = await lookup(name, { all: true }).catch(() => []);
  return found.map(({ address }) => address);
}
