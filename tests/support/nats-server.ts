/**
 * Starts a real nats-server with infra/nats.conf on a free loopback port, and reserves ports for
 * tests.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'node:net';
import { fileURLToPath } from 'node:url';
import { SINGLE_PORTS, tryReservePorts } from '#cli/test-cluster/ports.ts';
import { ports } from '#supervisor/cluster/cluster.ts';
import { buildNatsServerCommand, ensureNatsServer } from '#supervisor/nats/nats-server.ts';

export { reservePortRange } from '#cli/test-cluster/ports.ts';

const OFFSET_STEP = 10;
const MAX_OFFSET = 10_000;
/**
 * The first offset and the end, with room for ten clusters. Their task ports end below 32768, and
 * their servers use neither the ports without an offset nor those of the examples, from 8700.
 */
const LOW_OFFSETS = [210, 510] as const;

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
    if (await tryReservePorts([port])) return port;
  }
}

/**
 * Returns a port offset at which the members' client and admin ports, and the ports that follow
 * each of `extraBasePorts`, are free on loopback. Tasks cannot rely on their default ports there.
 */
export async function reservePortOffset(
  members: number,
  extraBasePorts: readonly number[] = [],
): Promise<number> {
  const basePorts = listBasePorts(members, extraBasePorts);
  const end = Math.min(MAX_OFFSET, SINGLE_PORTS[1] - Math.max(...basePorts));
  return (await reserveOffset(basePorts, [LOW_OFFSETS[1], end])).offset;
}

/**
 * As `reservePortOffset`, for a cluster whose tasks listen on their default ports. Few offsets keep
 * those below the ephemeral range, so call `release` when the cluster has stopped.
 */
export function reserveLowPortOffset(members: number, extraBasePorts: readonly number[]) {
  return reserveOffset(listBasePorts(members, extraBasePorts), LOW_OFFSETS);
}

function listBasePorts(members: number, extraBasePorts: readonly number[]): number[] {
  const memberPorts = [ports.zookeeper, ports.admin, ...extraBasePorts].flatMap((first) =>
    Array.from({ length: members }, (_, index) => first + index),
  );
  return [...new Set([...memberPorts, ports.dns])];
}

async function reserveOffset(
  basePorts: readonly number[],
  [start, end]: readonly [number, number],
) {
  for (;;) {
    const offset = start + randomInt(Math.floor((end - start) / OFFSET_STEP)) * OFFSET_STEP;
    const release = await tryReservePorts(basePorts.map((port) => port + offset));
    if (release !== undefined) return { offset, release };
  }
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
