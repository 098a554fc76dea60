/** Reserves loopback ports among the test clusters of one host, until this process exits. */
import { randomInt } from 'node:crypto';
import { createServer, type Server } from 'node:net';
import { acceptsConnections } from '#runtime/basics/accepts-connections.ts';
import { BLOCKED_PORTS } from '#supervisor/config/http-ports.ts';

/** Below the task ports and the kernel's ephemeral ports. */
export const SINGLE_PORTS = [20_000, 30_000] as const;

/**
 * Returns a range such as `20010-20017`, for tasks that listen. With a port offset, the default range
 * lies among the ephemeral ports, where any outgoing connection can make a task's bind fail.
 */
export async function reservePortRange(count: number): Promise<string> {
  for (;;) {
    const first = randomInt(SINGLE_PORTS[0], SINGLE_PORTS[1] - count);
    const range = Array.from({ length: count }, (_, index) => first + index);
    if (await tryReservePorts(range)) return `${first}-${first + count - 1}`;
  }
}

/** Reserves all of the ports or none. Resolves with the function that releases them. */
export async function tryReservePorts(
  wanted: readonly number[],
): Promise<(() => void) | undefined> {
  const locks = await Promise.all(wanted.map(tryLockPort));
  const release = () => {
    for (const lock of locks) lock?.close();
  };
  if (!locks.includes(undefined)) return release;
  release();
  return undefined;
}

/**
 * Locks a free port among concurrent test processes with an abstract socket, which is released when
 * the process exits.
 */
async function tryLockPort(port: number): Promise<Server | undefined> {
  if (BLOCKED_PORTS.has(port) || (await acceptsConnections(port))) return undefined;
  return new Promise((resolve) => {
    const lock = createServer().unref();
    lock.once('error', () => resolve(undefined));
    lock.listen(`\0mesozoo-test-port-${port}`, () => resolve(lock));
  });
}
