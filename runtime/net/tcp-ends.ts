/** The two ends of a TCP connection, and which process of this machine has the other one. */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { type Socket, SocketAddress } from 'node:net';
import { endianness } from 'node:os';
import type { TcpEnds } from '../../actors/ports/actor.ts';

/** The kernel's table is read in pieces, and may skip a line while other sockets come and go. */
const LOOKS_MAX = 3;
const known = new WeakMap<Socket, TcpEnds>();

/** The same object each time. Of a socket that is closed already the peer's address is empty. */
export function endsOf(socket: Socket): TcpEnds {
  const ends = known.get(socket) ?? {
    peerAddress: unmapped(socket.remoteAddress ?? ''),
    peerPort: socket.remotePort ?? 0,
    ownAddress: unmapped(socket.localAddress ?? '0.0.0.0'),
    ownPort: socket.localPort ?? 0,
  };
  known.set(socket, ends);
  return ends;
}

/** Whether one of these processes, which share a network, has the peer's socket open. False where /proc does not tell. */
export function hasPeerEnd(pids: readonly number[], ends: TcpEnds): boolean {
  const [first] = pids;
  for (let look = 0; first !== undefined && look < LOOKS_MAX; look++) {
    const inode =
      inodeIn(`/proc/${first}/net/tcp`, ends) ?? inodeIn(`/proc/${first}/net/tcp6`, ends);
    if (inode !== undefined) return pids.some((pid) => hasOpen(pid, `socket:[${inode}]`));
  }
  return false;
}

/** A line of the table: number, own end, other end, six more fields, inode (proc_net(5)). */
function inodeIn(table: string, ends: TcpEnds): string | undefined {
  const end = (port: number) => `(\\w+):${port.toString(16).toUpperCase().padStart(4, '0')}`;
  const line = new RegExp(
    `: ${end(ends.peerPort)} ${end(ends.ownPort)}(?: +\\S+){6} +([1-9]\\d*)`,
    'g',
  );
  return unlessGone(() => readFileSync(table, 'latin1'))
    ?.matchAll(line)
    .find(
      ([, from, to]) => addressOf(from!) === ends.peerAddress && addressOf(to!) === ends.ownAddress,
    )?.[3];
}

/** `hex`: words of four bytes, each in the order of the machine. */
function addressOf(hex: string): string {
  const bytes = Buffer.from(hex, 'hex');
  if (endianness() === 'LE') bytes.swap32();
  if (bytes.length === 4) return bytes.join('.');
  const address = bytes.toString('hex').match(/.{4}/g)!.join(':');
  return unmapped(new SocketAddress({ address, family: 'ipv6' }).address);
}

function unmapped(address: string): string {
  return address.replace(/^::ffff:(?=\d+\.)/, '');
}

function hasOpen(pid: number, file: string): boolean {
  const descriptors = unlessGone(() => readdirSync(`/proc/${pid}/fd`)) ?? [];
  return descriptors.some(
    (one) => unlessGone(() => readlinkSync(`/proc/${pid}/fd/${one}`)) === file,
  );
}

/** Processes end, and close their files, while they are looked at. */
function unlessGone<Value>(look: () => Value): Value | undefined {
  try {
    return look();
  } catch {
    return undefined;
  }
}
