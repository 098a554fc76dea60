/**
 * A child process that holds sessions, because one process may not have enough file descriptors. It
 * answers each order with the number of its sessions that are still connected.
 */
import { forEachPipelined } from '../../interfaces/floors.ts';
import { range } from '../../interfaces/inputs.ts';
import {
  type LoadConnection,
  openConnection,
  SESSION_TIMEOUT_MS,
  type Server,
} from '../load/connection.ts';

/** Opens the sessions with these numbers, and stops at the first refusal. */
export interface HolderOrder {
  readonly servers: readonly Server[];
  readonly first: number;
  readonly count: number;
}

/** Below the 60 connections that a server accepts from one address. */
const SESSIONS_PER_ADDRESS = 50;
/** As often as ZooKeeper's Java client. */
const PING_INTERVAL_MS = SESSION_TIMEOUT_MS / 3;
/** Below ZooKeeper's backlog of 50 connections for each server. */
const HANDSHAKES_IN_FLIGHT = 48;

const connections: LoadConnection[] = [];

function formatLocalAddress(session: number): string {
  const host = Math.floor(session / SESSIONS_PER_ADDRESS);
  return `127.1.${Math.floor(host / 250)}.${1 + (host % 250)}`;
}

async function openSessions({ servers, first, count }: HolderOrder): Promise<void> {
  let isRefused = false;
  const open = async (offset: number) => {
    if (isRefused) return;
    const session = first + offset;
    const localAddress = formatLocalAddress(session);
    try {
      const server = servers[session % servers.length]!;
      const connection = await openConnection({ ...server, localAddress }, SESSION_TIMEOUT_MS);
      connections.push(connection);
      setInterval(() => connection.ping(), PING_INTERVAL_MS);
    } catch (error) {
      if (!isRefused) console.error(`session ${session}: ${(error as Error).message}`);
      isRefused = true;
    }
  };
  await forEachPipelined(range(count), open, HANDSHAKES_IN_FLIGHT);
}

process.on('message', async (order: HolderOrder) => {
  await openSessions(order);
  process.send!(connections.filter(({ broken }) => broken === undefined).length);
});
process.on('disconnect', () => process.exit());
