/** Finds the address of a host for which no operator has written one. */
import { once } from 'node:events';
import { connect, isIPv6 } from 'node:net';
import { hostname, networkInterfaces } from 'node:os';
import { findLocalIp, isLocalIp } from '#runtime/net/local-address.ts';
import type { Enrollment } from '../model/enrollment.ts';
import { getHostPorts, isLoopback } from '../model/ports.ts';
import type { Server } from '../model/registry.ts';

const CONNECT_MS = 2_000;
/** A host gives itself such an address while DHCP does not answer. */
const LINK_LOCAL = /^(169\.254\.|fe80:)/;

export function findInterface(ip: string): string | undefined {
  if (isLoopback(ip)) return undefined;
  return Object.entries(networkInterfaces()).find(([, addresses]) =>
    addresses?.some(({ address }) => address === ip),
  )?.[0];
}

/**
 * An address lasts while the host has it. Its successor is on the same interface, or else reaches a
 * server. Any other, such as Docker's while the network is down, would strand the other hosts.
 */
export async function detectAddress(local: Enrollment): Promise<string> {
  const { id, address, networkInterface, servers } = local;
  // The hosts of a cluster on loopback stay there.
  if (isLoopback(address) ? servers.length > 0 : isLocalIp(address)) return address;
  // The servers listen on one address family.
  const isUsable = (ip: string) =>
    isIPv6(ip) === isIPv6(address) && !isLoopback(ip) && !LINK_LOCAL.test(ip);
  const successor = networkInterfaces()[networkInterface ?? '']?.find((each) =>
    isUsable(each.address),
  );
  if (successor !== undefined) return successor.address;
  const others = servers.filter((server) => server.id !== id);
  const candidates =
    others.length === 0 && networkInterface === undefined
      ? [await findLocalIp('0.0.0.0', hostname())]
      : await Promise.all(others.map(findSourceAddress));
  return candidates.find((ip) => ip !== undefined && isUsable(ip)) ?? address;
}

async function findSourceAddress(server: Server): Promise<string | undefined> {
  const socket = connect(getHostPorts(server).join, server.address);
  try {
    await once(socket, 'connect', { signal: AbortSignal.timeout(CONNECT_MS) });
    return socket.localAddress;
  } catch {
    return undefined;
  } finally {
    socket.destroy();
  }
}
