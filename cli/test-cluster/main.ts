/**
 * Owns one cluster of `mesozoo/testing`. Its argument is the options as JSON. It prints the address
 * as one line of JSON, and removes the cluster when stdin closes, as it does if the test is killed.
 */
import { type ChildProcess, fork, spawnSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { z } from 'zod';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';
import { stopCluster } from '#supervisor/children/stop-cluster.ts';
import { ports } from '#supervisor/cluster/cluster.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { listHttpPorts } from '#supervisor/config/http-ports.ts';
import { createTerminal } from '../up/terminal.ts';
import { reservePortRange, tryReservePorts } from './ports.ts';

/** The servers' ports then lie above the usual ones, and below those of `reservePortRange`. */
const PORT_OFFSETS = [7_000, 11_000] as const;
const TASK_PORTS_PER_AGENT = 32;
/** These would put the cluster where it is not cleaned up, or on ports that are not reserved. */
const OWN_OPTIONS = /^--(data|port-offset|nats|detach|at-boot|coords|masters|agents)(=|$)/;

const schema = z.strictObject({
  coords: z.int().min(1).max(7).default(1),
  masters: z.int().min(1).max(9).default(1),
  agents: z.int().min(0).max(20).default(1),
  args: z
    .array(
      z
        .string()
        .refine((word) => !OWN_OPTIONS.test(word), 'a test cluster decides this option itself'),
    )
    .default([]),
});
type Options = z.output<typeof schema>;

async function main(): Promise<void> {
  // Nobody reads these after the test has been killed.
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined);
  const stopRequested = new Promise<void>((resolve) => {
    process.stdin
      .on('close', resolve)
      .on('error', () => resolve())
      .resume();
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, resolve);
  });
  const options = schema.safeParse(JSON.parse(process.argv[2]!));
  if (!options.success) throw new MesozooError('BAD_ARGUMENT', z.prettifyError(options.error));
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-test-'));
  try {
    await runCluster(new DataDirectory(directory), options.data, stopRequested);
  } finally {
    // A task may have made a directory of its sandbox read-only.
    spawnSync('chmod', ['-R', 'u+rwX', directory]);
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  }
}

async function runCluster(data: DataDirectory, options: Options, stopRequested: Promise<void>) {
  const portOffset = await reservePortOffset(options);
  const supervisor = await startSupervisor(data, options, portOffset);
  const exited = once(supervisor, 'exit');
  let isReady = false;
  supervisor.once('message', () => {
    isReady = true;
    console.log(JSON.stringify(describeCluster(data, portOffset)));
  });
  await Promise.race([stopRequested, exited]);
  if (!isReady) {
    // The supervisor is still starting, and `stopCluster` would not find it before it has locked
    // the directory. So we stop it ourselves, and leave only its children to `stopCluster`.
    supervisor.kill();
    await exited;
  }
  await stopCluster(
    data,
    createTerminal(() => undefined, false),
    true,
  );
  await exited;
}

async function reservePortOffset({ coords, masters, agents }: Options): Promise<number> {
  const coordPorts = Array.from({ length: coords }, (_, index) => [
    ports.zookeeper + index,
    ports.admin + index,
  ]);
  for (;;) {
    const offset = randomInt(...PORT_OFFSETS);
    const wanted = [
      ...[ports.nats, ports.dns, ...coordPorts.flat()].map((port) => port + offset),
      ...listHttpPorts('master', masters, offset),
      ...listHttpPorts('agent', agents, offset),
    ];
    if (await tryReservePorts(wanted)) return offset;
  }
}

/** The supervisor sends a message when the cluster is ready. */
async function startSupervisor(
  data: DataDirectory,
  { coords, masters, agents, args }: Options,
  portOffset: number,
): Promise<ChildProcess> {
  const taskPorts = await Promise.all(
    Array.from({ length: agents }, () => reservePortRange(TASK_PORTS_PER_AGENT)),
  );
  const settings = { data: data.path, coords, masters, agents, 'port-offset': portOffset };
  const flags = Object.entries(settings).map(([name, value]) => `--${name}=${value}`);
  return fork(
    join(import.meta.dirname, '../launcher/run-cli.cjs'),
    ['up', '--no-example', '--no-link', ...flags, ...args],
    {
      execArgv: [],
      stdio: ['ignore', process.stderr, process.stderr, 'ipc'],
      env: {
        MESOZOO_ISOLATION: 'none',
        MESOZOO_TASK_PORTS: taskPorts.join(),
        ...process.env,
        MESOZOO_CLUSTER: DEFAULT_CLUSTER,
      },
    },
  );
}

function describeCluster(data: DataDirectory, portOffset: number) {
  const server = `127.0.0.1:${ports.nats + portOffset}`;
  const password = readFileSync(data.resolve('password'), 'utf8').trim();
  return {
    nats: `nats://${server}`,
    cluster: DEFAULT_CLUSTER,
    user: LOCAL_USER,
    password,
    env: {
      MESOZOO_NATS: `nats://${LOCAL_USER}:${password}@${server}`,
      MESOZOO_CLUSTER: DEFAULT_CLUSTER,
    },
    dataDirectory: data.path,
  };
}

main().then(
  () => process.exit(0),
  (error) => {
    console.error(error instanceof MesozooError ? error.message : error);
    process.exit(1);
  },
);
