/** A real nats-server with infra/nats.conf on a free port of loopback, for tests. */
import { type ChildProcess, spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { fileURLToPath } from 'node:url';
import { ports } from '../../supervisor/cluster/cluster.ts';
import { BLOCKED_PORTS } from '../../supervisor/config/http-ports.ts';
import { buildNatsServerCommand, ensureNatsServer } from '../../supervisor/nats/nats-server.ts';

const PORTS_APART = 10;
const OFFSETS = 1000;
/** Below those of tasks, and those that the kernel gives to any connection. */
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
  /** After a kill: the same port again. */
  restart(): Promise<void>;
  stop(): Promise<void>;
}

/**
 * Stays free, also while its server restarts: it lies below those that the kernel hands out, and no other test gets it
 * as long as this process lives.
 */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = randomInt(...SINGLE_PORTS);
    if (await claim(port)) return port;
  }
}

/** By which a cluster's ports can be moved so that its members' for clients and monitors, and further ones, are free on loopback. */
export async function freePortOffset(
  members: number,
  further: readonly number[] = [],
): Promise<number> {
  const wanted = new Set(
    [ports.zookeeper, ports.admin, ...further].flatMap((first) =>
      Array.from({ length: members }, (_, index) => first + index),
    ),
  );
  const room = Math.floor((SINGLE_PORTS[1] - Math.max(...wanted)) / PORTS_APART);
  for (;;) {
    const offset = randomInt(1, Math.min(OFFSETS, room)) * PORTS_APART;
    const claimed = await Promise.all(Array.from(wanted, (port) => claim(port + offset)));
    if (!claimed.includes(false)) return offset;
  }
}

/** Among tests that run beside each other: by an abstract socket, which goes with its process. */
async function claim(port: number): Promise<boolean> {
  if (BLOCKED_PORTS.has(port) || (await accepts(port))) return false;
  return new Promise((resolve) => {
    const lock = createServer().unref();
    lock.once('error', () => resolve(false));
    lock.listen(`\0mesozoo-test-port-${port}`, () => resolve(true));
  });
}

export async function startNatsServer(
  options: { anonymous?: boolean } = {},
): Promise<TestNatsServer> {
  const port = await freePort();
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
  const run = { port, name: `test-${port}`, variables: Object.keys(env) };
  const [program, ...args] = buildNatsServerCommand(server, config, run);
  const child = spawn(program as string, args, {
    env: { ...process.env, ...env },
    stdio: 'ignore',
  });
  while (!(await accepts(port))) {
    if (child.exitCode !== null) throw new Error(`nats-server ended with ${child.exitCode}`);
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  return child;
}

export function accepts(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1');
    socket.once('connect', () => {
      socket.destroy();
      resolve(true);
    });
    socket.once('error', () => resolve(false));
  });
}
