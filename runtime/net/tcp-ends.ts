/** Finds the endpoints of a TCP connection, and which local process owns the peer's socket. */
import { readdirSync, readlinkSync } from 'node:fs';
import { type Socket, SocketAddress } from 'node:net';
import { endianness } from 'node:os';
import type { TcpEnds } from '#actors/ports/actor.ts';
import { isLoopback } from '#actors/shared/http/server.ts';
import { tryRead, tryReadText } from '../basics/try-read.ts';
import { queryPeerSocket, type SocketEntry } from './socket-diag.ts';

/** The kernel's table is read in chunks, and can skip a line while other sockets open and close. */
const READS_MAX = 3;
/**
 * ESTABLISHED, and FIN_WAIT1 and FIN_WAIT2 for a peer that has shut down only its side. A socket in
 * another state may merely listen on the peer's port, or be connecting from it after the peer left.
 */
const CONNECTED_STATES = [1, 4, 5];
/** The uid that a user namespace shows for every account that it does not map. */
const OVERFLOW_UID = 65534;
const cache = new WeakMap<Socket, TcpEnds>();
const sockets = new WeakMap<TcpEnds, Socket>();

/**
 * Returns the same object for every call. The peer's address is empty if the socket is already
 * closed.
 */
export function getTcpEnds(socket: Socket): TcpEnds {
  const ends = cache.getOrInsertComputed(socket, () => ({
    peerAddress: unmapIpv4(socket.remoteAddress ?? ''),
    peerPort: socket.remotePort ?? 0,
    ownAddress: unmapIpv4(socket.localAddress ?? '0.0.0.0'),
    ownPort: socket.localPort ?? 0,
  }));
  sockets.set(ends, socket);
  return ends;
}

/**
 * Whether one of these processes, which share a network namespace, has the peer's socket open.
 * False if /proc does not show it.
 */
export function hasPeerEnd(pids: readonly number[], ends: TcpEnds): boolean {
  const inode = pids[0] === undefined ? undefined : readPeerSocket(pids[0], ends)?.inode;
  return inode !== undefined && pids.some((pid) => hasOpen(pid, `socket:[${inode}]`));
}

/**
 * Returns the account that created the peer's socket, for `ends` from `getTcpEnds`. Undefined unless
 * the kernel proves it: for a peer on another host or in another network namespace, and for one
 * that has closed.
 */
export function findPeerUid(ends: TcpEnds): number | undefined {
  const socket = sockets.get(ends);
  if (socket === undefined || !isFromThisHost(ends)) return undefined;
  const peer =
    queryPeerSocket(ends) ?? (needsTable(socket) ? readPeerSocket('self', ends) : undefined);
  if (peer === undefined || peer.inode === 0 || !CONNECTED_STATES.includes(peer.state))
    return undefined;
  if (peer.uid === OVERFLOW_UID && !mapsAllAccounts()) return undefined;
  // A peer can send its requests and reset the connection, and another account can then connect
  // from the same port. That succeeds only once our socket is dead, so we check it after the lookup.
  return isConnected(socket) ? peer.uid : undefined;
}

/** A connection to one of the host's own addresses also goes through the loopback interface. */
export function isFromThisHost({ peerAddress, ownAddress }: TcpEnds): boolean {
  return isLoopback(peerAddress) || peerAddress === ownAddress;
}

/** Whether sock_diag is unavailable, which shows in that it does not find our own live socket. */
function needsTable(socket: Socket): boolean {
  const { peerAddress, peerPort, ownAddress, ownPort } = getTcpEnds(socket);
  const reversed = {
    peerAddress: ownAddress,
    peerPort: ownPort,
    ownAddress: peerAddress,
    ownPort: peerPort,
  };
  return queryPeerSocket(reversed) === undefined && isConnected(socket);
}

/** Asks the kernel. Node's own properties are cached, and show a reset only after the next read. */
function isConnected(socket: Socket): boolean {
  const { _handle: handle } = socket as { _handle?: { getpeername(out: object): number } | null };
  return handle?.getpeername({}) === 0;
}

function mapsAllAccounts(): boolean {
  return /^\s*0\s+0\s+4294967295\s*$/.test(tryReadText('/proc/self/uid_map') ?? '');
}

function readPeerSocket(pid: number | 'self', ends: TcpEnds): SocketEntry | undefined {
  for (let read = 0; read < READS_MAX; read++) {
    const found =
      findSocket(`/proc/${pid}/net/tcp`, ends) ?? findSocket(`/proc/${pid}/net/tcp6`, ends);
    if (found !== undefined) return found;
  }
  return undefined;
}

/**
 * A line of the table has a number, the local and remote addresses, the state, three more fields,
 * the uid, a timeout, and the inode (proc_net(5)). Closed sockets, whose inode is 0, are skipped.
 */
function findSocket(table: string, ends: TcpEnds): SocketEntry | undefined {
  const end = (port: number) => `(\\w+):${port.toString(16).toUpperCase().padStart(4, '0')}`;
  const line = new RegExp(
    `: ${end(ends.peerPort)} ${end(ends.ownPort)} (\\w+)(?: +\\S+){3} +(\\d+) +\\S+ +([1-9]\\d*)`,
    'g',
  );
  const match = tryReadText(table, 'latin1')
    ?.matchAll(line)
    .find(
      ([, from, to]) =>
        parseHexAddress(from!) === ends.peerAddress && parseHexAddress(to!) === ends.ownAddress,
    );
  if (match === undefined) return undefined;
  return { state: Number.parseInt(match[3]!, 16), uid: Number(match[4]), inode: Number(match[5]) };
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
