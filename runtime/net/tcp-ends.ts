/** Finds the endpoints of a TCP connection, and which local process owns the peer's socket. */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { type Socket, SocketAddress } from 'node:net';
import { endianness } from 'node:os';
import type { TcpEnds } from '../../actors/ports/actor.ts';

/** The kernel's table is read in chunks, and can skip a line while other sockets open and close. */
const READS_MAX = 3;
const cache = new WeakMap<Socket, TcpEnds>();

/**
 * Returns the same object for every call. The peer's address is empty if the socket is already
 * closed.
 */
export function getTcpEnds(socket: Socket): TcpEnds {
  const ends = cache.get(socket) ?? {
    peerAddress: unmapIpv4(socket.remoteAddress ?? ''),
    peerPort: socket.remotePort ?? 0,
    ownAddress: unmapIpv4(socket.localAddress ?? '0.0.0.0'),
    ownPort: socket.localPort ?? 0,
  };
  cache.set(socket, ends);
  return ends;
}

/**
 * Whether one of these processes, which share a network namespace, has the peer's socket open.
 * False if /proc does not show it.
 */
export function hasPeerEnd(pids: readonly number[], ends: TcpEnds): boolean {
  const [first] = pids;
  for (let read = 0; first !== undefined && read < READS_MAX; read++) {
    const inode =
      findInode(`/proc/${first}/net/tcp`, ends) ?? findInode(`/proc/${first}/net/tcp6`, ends);
    if (inode !== undefined) return pids.some((pid) => hasOpen(pid, `socket:[${inode}]`));
  }
  return false;
}

/**
 * A line of the table has a number, the local and remote addresses, six more fields, and the inode
 * (proc_net(5)).
 */
function findInode(table: string, ends: TcpEnds): string | undefined {
  const end = (port: number) => `(\\w+):${port.toString(16).toUpperCase().padStart(4, '0')}`;
  const line = new RegExp(
    `: ${end(ends.peerPort)} ${end(ends.ownPort)}(?: +\\S+){6} +([1-9]\\d*)`,
    'g',
  );
  return ignoreErrors(() => readFileSync(table, 'latin1'))
    ?.matchAll(line)
    .find(
      ([, from, to]) =>
        parseHexAddress(from!) === ends.peerAddress && parseHexAddress(to!) === ends.ownAddress,
    )?.[3];
}

/** `hex` consists of 32-bit words in host byte order. */
function parseHexAddress(hex: string): string {
  const bytes = Buffer.from(hex, 'hex');
  if (endianness() === 'LE') bytes.swap32();
  if (bytes.length === 4) return bytes.join('.');
  const address = bytes.toString('hex').match(/.{4}/g)!.join(':');
  return unmapIpv4(new SocketAddress({ address, family: 'ipv6' }).address);
}

function unmapIpv4(address: string): string {
  return address.replace(/^::ffff:(?=\d+\.)/, '');
}

function hasOpen(pid: number, file: string): boolean {
  const descriptors = ignoreErrors(() => readdirSync(`/proc/${pid}/fd`)) ?? [];
  return descriptors.some(
    (one) => ignoreErrors(() => readlinkSync(`/proc/${pid}/fd/${one}`)) === file,
  );
}

/** Processes can exit or close files while /proc is being read. */
function ignoreErrors<Value>(read: () => Value): Value | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
