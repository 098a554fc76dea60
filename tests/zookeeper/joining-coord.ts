/** Helpers for membership tests: a coord that joins a running cluster, and a background writer. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { NatsConnection } from 'nats';
import { afterAll, beforeAll } from 'vitest';
import {
  pause,
  RETRY_TIMEOUT_MS,
  requestJson,
  startCluster,
  type TestCluster,
} from '../cluster/harness.ts';
import { reservePort } from '../support/nats-server.ts';
import { javaShell } from './support/java-shell.ts';

const root = join(import.meta.dirname, '..', '..');

/**
 * A coord started as the guide describes: with an empty data directory, and without bootstrapping.
 */
export class JoiningCoord {
  readonly port: number;
  readonly #start: () => ChildProcess;
  #child: ChildProcess;

  private constructor(port: number, start: () => ChildProcess) {
    this.port = port;
    this.#start = start;
    this.#child = start();
  }

  static async start(cluster: TestCluster, member: number): Promise<JoiningCoord> {
    const port = await reservePort();
    const secrets = JSON.parse(readFileSync(join(cluster.directory, 'secrets.json'), 'utf8'));
    return new JoiningCoord(port, () =>
      spawn(
        process.execPath,
        [
          ...[join(root, 'actors/coord/main.ts'), '--nats', cluster.natsUrl],
          ...['--member', String(member), '--zookeeper-port', String(port)],
          ...['--data', join(cluster.directory, `coord-${member}`), '--log-level', 'error'],
        ],
        {
          env: {
            ...process.env,
            MESOZOO_COORD_SECRET: secrets.coord,
            MESOZOO_SYSTEM_SECRET: secrets.system,
          },
          stdio: 'inherit',
        },
      ),
    );
  }

  /** Sends SIGKILL. */
  async kill(): Promise<void> {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return;
    const exited = once(this.#child, 'exit');
    this.#child.kill('SIGKILL');
    await exited;
  }

  restart(): void {
    this.#child = this.#start();
  }
}

/**
 * Registers hooks that start three coords, and a fourth that can join them, for the tests of one
 * file.
 */
export function useClusterWithJoiningCoord() {
  let cluster: TestCluster;
  let fourth: JoiningCoord;
  beforeAll(async () => {
    cluster = await startCluster({ masters: 1, agents: 0 });
    fourth = await JoiningCoord.start(cluster, 4);
  }, 120_000);
  afterAll(async () => {
    await fourth.kill();
    await cluster.stop();
  });
  return {
    cluster: () => cluster,
    fourth: () => fourth,
    getPort: (member: number) =>
      member === 4 ? fourth.port : cluster.zookeeperAddresses[member - 1]!.port,
  };
}

/** Creates znodes one by one until stopped. Retries each until it is known to exist. */
export class BackgroundWriter {
  readonly acknowledged: string[] = [];
  #isStopped = false;
  readonly #done: Promise<void>;

  constructor(client: NatsConnection) {
    this.#done = this.#run(client);
  }

  async #run(client: NatsConnection): Promise<void> {
    for (let index = 0; !this.#isStopped; index++) {
      const name = `n-${index}`;
      while (!(await tryCreate(client, `/written/${name}`, RETRY_TIMEOUT_MS))) await pause(20);
      this.acknowledged.push(name);
    }
  }

  async waitForMoreWrites(): Promise<void> {
    const before = this.acknowledged.length;
    while (this.acknowledged.length < before + 10) await pause(20);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#done;
  }
}

/**
 * Tries to create the znode. Returns true if it was created now, or by an earlier attempt whose
 * reply was lost.
 */
export async function tryCreate(
  client: NatsConnection,
  path: string,
  timeoutMs?: number,
): Promise<boolean> {
  const reply = await requestJson(client, 'mz.znode.create', { path, data: '' }, timeoutMs).catch(
    () => undefined,
  );
  if (reply === undefined) return false;
  return reply.error === undefined || (reply.error as { code: string }).code === 'NODE_EXISTS';
}

export const formatAddress = (port: number) => `127.0.0.1:${port}`;

/**
 * Runs `reconfig` in ZooKeeper's shell. Retries while a joining member has not yet announced
 * itself.
 */
export async function runReconfig(port: number, ...command: string[]): Promise<string> {
  for (;;) {
    const output = await javaShell(formatAddress(port), ['reconfig', ...command]);
    if (!output.includes('No quorum of new config')) return output;
  }
}
