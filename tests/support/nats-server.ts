/**
 * Starts a real nats-server with infra/nats.conf on a free loopback port, and reserves ports for
 * tests.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { fileURLToPath } from 'node:url';
import { ports } from '../../supervisor/cluster/cluster.ts';
import { BLOCKED_PORTS } from '../../supervisor/config/http-ports.ts';
import { buildNatsServerCommand, ensureNatsServer } from '../../supervisor/nats/nats-server.ts';

const OFFSET_STEP = 10;
const MAX_OFFSETS = 1000;
/** Below the task ports and the kernel's ephemeral ports. */
const SINGLE_PORTS = [20_000, 30_000] as const;

export const testSecrets = {
  coord: 's_coord',
  master: 's_master',
  agent: 's_agent',
  client: 's_client',
} as const;

export interface TestNatsServer {
  readonly url: string;
  readonly port: number;
  signal(signal: NodeJS.Signals): void;
  /** Restarts the server on the same port after a kill. */
  restart(): Promise<void>;
  stop(): Promise<void>;
}

/**
 * Returns a port that stays free even while its server restarts: it is below the ephemeral range,
 * and no other test can reserve it while this process lives.
 */
export async function reservePort(): Promise<number> {
  for (;;) {
    const port = randomInt(...SINGLE_PORTS);
    if (await tryReservePort(port)) return port;
  }
}

/**
 * Returns a range such as `20010-20017`, for tasks that listen. With a port offset, the default range
 * lies among the ephemeral ports, where any outgoing connection can make a task's bind fail.
 */
export async function reservePortRange(count: number): Promise<string> {
  for (;;) {
    const first = randomInt(SINGLE_PORTS[0], SINGLE_PORTS[1] - count);
    const reserved = await Promise.all(
      Array.from({ length: count }, (_, index) => tryReservePort(first + index)),
    );
    if (!reserved.includes(false)) return `${first}-${first + count - 1}`;
  }
}

/**
 * Returns a port offset at which the members' client and admin ports, and the ports that follow
 * each of `extraBasePorts`, are free on loopback.
 */
export async function reservePortOffset(
  members: number,
  extraBasePorts: readonly number[] = [],
): Promise<number> {
  const basePorts = new Set(
    [ports.zookeeper, ports.admin, ...extraBasePorts].flatMap((first) =>
      Array.from({ length: members }, (_, index) => first + index),
    ),
  );
  basePorts.add(ports.dns);
  const availableOffsets = Math.floor((SINGLE_PORTS[1] - Math.max(...basePorts)) / OFFSET_STEP);
  for (;;) {
    const offset = randomInt(1, Math.min(MAX_OFFSETS, availableOffsets)) * OFFSET_STEP;
    const reserved = await Promise.all(
      Array.from(basePorts, (port) => tryReservePort(port + offset)),
    );
    if (!reserved.includes(false)) return offset;
  }
}

/**
 * Reserves a port among concurrent test processes with an abstract socket, which is released when
 * the process exits.
 */
async function tryReservePort(port: number): Promise<boolean> {
  if (BLOCKED_PORTS.has(port) || (await isListening(port))) return false;
  return new Promise((resolve) => {
    const lock = createServer().unref();
    lock.once('error', () => resolve(false));
    lock.listen(`\0mesozoo-test-port-${port}`, () => resolve(true));
  });
}

export async function startNatsServer(
  options: { anonymous?: boolean } = {},
): Promise<TestNatsServer> {
  const port = await reservePort();
  let child = await launch(port, options.anonymous ?? true);
  return {
    url: `nats://127.0.0.1:${port}`,
    port,
    signal: (signal) => child.kill(signal),
    async restart() {
      if (child.exitCode === null && child.signalCode === null) await once(child, 'exit');
      child = await launch(port, options.anonymous ?? true);
    },
    async stop() {
      if (child.exitCode !== null || child.signalCode !== null) return;
      const exited = once(child, 'exit');
      child.kill('SIGKILL');
      await exited;
    },
  };
}

async function launch(port: number, anonymous: boolean): Promise<ChildProcess> {
  const server = await ensureNatsServer(() => undefined);
  const env = {
    MESOZOO_COORD_SECRET: testSecrets.coord,
    MESOZOO_MASTER_SECRET: testSecrets.master,
    MESOZOO_AGENT_SECRET: testSecrets.agent,
    MESOZOO_CLIENT_SECRET: testSecrets.client,
    MESOZOO_ANONYMOUS_USER: anonymous ? 'client' : '""',
  };
  const config = fileURLToPath(new URL('../../infra/nats.conf', import.meta.url));
  const [program, ...args] = buildNatsServerCommand(server, config, port);
  const child = spawn(program as string, args, {
    env: { ...process.env, ...env },
    stdio: 'ignore',
  });
  while (!(await isListening(port))) {
    if (child.exitCode !== null) throw new Error(`nats-server exited with ${child.exitCode}`);
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  return child;
}

export function isListening(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1');
    socket.once('connect', () => {
      socket.destroy();
      resolve(true);
    });
    socket.once('error', () => resolve(false));
  });
}
