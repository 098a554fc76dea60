/**
 * Asks the kernel for one TCP socket by its addresses, through sock_diag(7). That is a lookup in a
 * hash table, whereas a read of /proc/net/tcp takes milliseconds and grows with the host's sockets.
 * Node has no netlink sockets, so the optional package koffi opens one.
 */
import { readSync, writeSync } from 'node:fs';
import { createRequire } from 'node:module';
import ipaddr from 'ipaddr.js';
import type { TcpEnds } from '#actors/ports/actor.ts';
import { tryRead } from '../basics/try-read.ts';

export interface SocketEntry {
  /** The kernel's number of the TCP state. */
  readonly state: number;
  /** The account that created the socket. */
  readonly uid: number;
  /** 0 once no process has the socket open. `uid` may then be 0 too, whoever created it. */
  readonly inode: number;
}

/** The same on every architecture that koffi supports, all of which are little-endian. */
const AF_INET = 2;
const AF_INET6 = 10;
const AF_NETLINK = 16;
const IPPROTO_TCP = 6;
const NETLINK_SOCK_DIAG = 4;
const NLM_F_REQUEST = 1;
const SOCK_CLOEXEC = 0x80000;
const SOCK_DGRAM = 2;
const SOCK_DIAG_BY_FAMILY = 20;
const SOCK_NONBLOCK = 0x800;

/** A `nlmsghdr`, followed by an `inet_diag_req_v2` or an `inet_diag_msg`. */
const REQUEST_BYTES = 72;
const REPLY_BYTES = 88;

let netlink: { readonly descriptor: number | undefined } | undefined;
let sequence = 0;

/**
 * Returns the peer's socket. If there is none, the kernel may return one that listens on its port.
 * Also undefined if koffi is missing, or the kernel has no sock_diag for TCP.
 */
export function queryPeerSocket(ends: TcpEnds): SocketEntry | undefined {
  netlink ??= { descriptor: tryRead(openNetlink) };
  const { descriptor } = netlink;
  if (descriptor === undefined) return undefined;
  sequence = (sequence + 1) >>> 0;
  return tryRead(() => {
    // The kernel queues its reply before the write returns.
    writeSync(descriptor, encodeRequest(ends));
    const reply = Buffer.alloc(REPLY_BYTES);
    do readSync(descriptor, reply);
    while (reply.readUInt32LE(8) !== sequence);
    if (reply.readUInt16LE(4) !== SOCK_DIAG_BY_FAMILY) return undefined;
    return { state: reply[17]!, uid: reply.readUInt32LE(80), inode: reply.readUInt32LE(84) };
  });
}

/** A request for IPv4 also finds an IPv6 socket with mapped addresses, such as Java's. */
function encodeRequest({ peerAddress, peerPort, ownAddress, ownPort }: TcpEnds): Buffer {
  const source = ipaddr.parse(peerAddress);
  const request = Buffer.alloc(REQUEST_BYTES);
  request.writeUInt32LE(REQUEST_BYTES, 0);
  request.writeUInt16LE(SOCK_DIAG_BY_FAMILY, 4);
  request.writeUInt16LE(NLM_F_REQUEST, 6);
  request.writeUInt32LE(sequence, 8);
  request[16] = source.kind() === 'ipv4' ? AF_INET : AF_INET6;
  request[17] = IPPROTO_TCP;
  request.writeUInt16BE(peerPort, 24);
  request.writeUInt16BE(ownPort, 26);
  request.set(source.toByteArray(), 28);
  request.set(ipaddr.parse(ownAddress).toByteArray(), 44);
  // INET_DIAG_NOCOOKIE: the addresses alone name the socket.
  return request.fill(0xff, 64);
}

function openNetlink(): number | undefined {
  const koffi = createRequire(import.meta.url)('koffi') as typeof import('koffi');
  // Node is linked against the C library, so its own symbols include `socket`.
  const socket = koffi.load(null).func('int socket(int domain, int type, int protocol)');
  const type = SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC;
  const descriptor: number = socket(AF_NETLINK, type, NETLINK_SOCK_DIAG);
  return descriptor < 0 ? undefined : descriptor;
}
