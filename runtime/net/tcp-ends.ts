/** Finds the endpoints of a TCP connection, and which local process owns the peer's socket. */
import { readdirSync, readlinkSync } from 'node:fs';
import { type Socket, SocketAddress } from 'node:net';
import { endianness } from 'node:os';
import type { TcpEnds } from '#actors/ports/actor.ts';
import { tryRead, tryReadText } from '../basics/try-read.ts';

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
  const inode = pids[0] === undefined ? undefined : findPeerSocket(pids[0], ends)?.inode;
  return inode !== undefined && pids.some((pid) => hasOpen(pid, `socket:[${inode}]`));
}

/** Returns the account that created the peer's socket; undefined if /proc does not show it. */
export function findPeerUid(ends: TcpEnds): number | undefined {
  return findPeerSocket('self', ends)?.uid;
}

function findPeerSocket(pid: number | 'self', ends: TcpEnds) {
  for (let read = 0; read < READS_MAX; read++) {
    const found =
      findSocket(`/proc/${pid}/net/tcp`, ends) ?? findSocket(`/proc/${pid}/net/tcp6`, ends);
    if (found !== undefined) return found;
  }
  return undefined;
}

/**
 * A line of the table has a number, the local and remote addresses, four more fields, the uid, a
 * timeout, and the inode (proc_net(5)). A closed socket has the inode 0, and may show the uid 0.
 */
function findSocket(table: string, ends: TcpEnds): { uid: number; inode: string } | undefined {
  const end = (port: number) => `(\\w+):${port.toString(16).toUpperCase().padStart(4, '0')}`;
  const line = new RegExp(
    `: ${end(ends.peerPort)} ${end(ends.ownPort)}(?: +\\S+){4} +(\\d+) +\\S+ +([1-9]\\d*)`,
    'g',
  );
  const match = tryReadText(table, 'latin1')
    ?.matchAll(line)
    .find(
      ([, from, to]) =>
        parseHexAddress(from!) === ends.peerAddress && parseHexAddress(to!) === ends.ownAddress,
    );
  return match && { uid: Number(match[3]), inode: match[4]! };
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
  const descriptors = tryRead(() => readdirSync(`/proc/${pid}/fd`)) ?? [];
  return descriptors.some((one) => tryRead(() => readlinkSync(`/proc/${pid}/fd/${one}`)) === file);
}
