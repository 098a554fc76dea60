/**
 * A load of clients with one session each, over ZooKeeper's TCP protocol and over NATS. Each client
 * repeatedly creates a child znode and reads it back. A request is retried after a connection loss;
 * any other failure is recorded.
 */
import { type CoordSession, connect } from '#actors/client/session/async.ts';
import { systemClock } from '#runtime/basics/clock.ts';
import { createLogger } from '#runtime/basics/log.ts';
import { systemRandom } from '#runtime/basics/random.ts';
import { connectTransport } from '#runtime/nats/nats.ts';
import type { Address } from '../zookeeper/wire/connection.ts';
import { create, getChildren, getData, sync } from '../zookeeper/wire/requests.ts';
import { pause, type TestCluster } from './harness.ts';
import { ConnectionEndedError, ZooKeeperClient } from './zookeeper-client.ts';

const SESSION_TIMEOUT_MS = 10_000;
const NODE_EXISTS = -110;

/** The requests of one session. They reject on failure. */
interface Client {
  create(path: string): Promise<void>;
  read(path: string): Promise<string | null>;
  close(): Promise<void>;
}

export interface SessionLoadOptions {
  /** The znode under which the load writes. */
  readonly parent: string;
  /** Zero-based indexes of the members that TCP clients connect to. */
  readonly members: readonly number[];
  readonly clientsPerMember: number;
  readonly natsClients: number;
}

export class SessionLoad {
  /** Describes each failure that a client observed. */
  readonly failures: string[] = [];
  readonly acknowledged: string[] = [];
  /** The completion time and latency of each write. */
  readonly writes: { readonly atMs: number; readonly latencyMs: number }[] = [];
  private readonly parent: string;
  private readonly addresses: readonly Address[];
  private readonly clients: Client[] = [];
  private readonly loops: Promise<void>[] = [];
  private closeNats: (() => Promise<void>) | undefined;
  private running = true;

  private constructor(parent: string, addresses: readonly Address[]) {
    this.parent = parent;
    this.addresses = addresses;
  }

  static async start(cluster: TestCluster, options: SessionLoadOptions): Promise<SessionLoad> {
    const load = new SessionLoad(options.parent, cluster.zookeeperAddresses);
    const first = new ZooKeeperClient(cluster.zookeeperAddresses, 0, SESSION_TIMEOUT_MS);
    await first.request(create(options.parent));
    first.disconnect();
    for (const member of options.members)
      for (let count = 0; count < options.clientsPerMember; count += 1)
        load.clients.push(
          createTcpClient(
            new ZooKeeperClient(cluster.zookeeperAddresses, member, SESSION_TIMEOUT_MS),
          ),
        );
    if (options.natsClients > 0) await load.addNatsClients(cluster, options.natsClients);
    load.clients.forEach((client, index) => void load.loops.push(load.work(client, index)));
    return load;
  }

  async stop(): Promise<void> {
    this.running = false;
    await Promise.all(this.loops);
    await Promise.all(this.clients.map((client) => client.close()));
    await this.closeNats?.();
  }

  /** Waits until a member, counted from 1, has a leader and serves requests. */
  async waitUntilServing(member: number): Promise<void> {
    const client = await this.connectSynced(member);
    client.disconnect();
  }

  /** Returns the acknowledged paths that are missing on any member. */
  async findMissingPaths(): Promise<string[]> {
    const missing: string[] = [];
    for (const [index] of this.addresses.entries()) {
      const client = await this.connectSynced(index + 1);
      const { body } = await client.request(getChildren(this.parent));
      const present = new Set(body.children?.map((name) => `${this.parent}/${name}`));
      client.disconnect();
      for (const path of this.acknowledged)
        if (!present.has(path)) missing.push(`${path} at member ${index + 1}`);
    }
    return missing;
  }

  /**
   * Opens a session on this member only, and waits until the member has applied all acknowledged
   * writes.
   */
  private async connectSynced(member: number): Promise<ZooKeeperClient> {
    const address = this.addresses[member - 1] as Address;
    for (;;) {
      const client = new ZooKeeperClient([address], 0, SESSION_TIMEOUT_MS);
      const reply = await client.request(sync('/')).catch(() => undefined);
      if (reply?.error === 0) return client;
      client.disconnect();
      await pause(50);
    }
  }

  /** Returns the longest interval without a completed write in the given window. */
  longestGapMs(fromMs: number, toMs: number): number {
    const times = [
      fromMs,
      ...this.writes.map(({ atMs }) => atMs).filter((atMs) => atMs > fromMs && atMs < toMs),
      toMs,
    ];
    return Math.max(...times.slice(1).map((atMs, index) => atMs - (times[index] as number)));
  }

  private async addNatsClients(cluster: TestCluster, count: number): Promise<void> {
    const log = createLogger({ level: 'silent', fields: {} });
    const { transport, close } = await connectTransport({
      url: cluster.natsUrl,
      role: 'client',
      name: 'session load',
      log,
    });
    this.closeNats = close;
    const ports = { clock: systemClock, random: systemRandom, transport, log };
    for (let index = 0; index < count; index += 1) {
      const session = await connect(ports, {
        cluster: 'mz',
        timeoutMs: SESSION_TIMEOUT_MS,
        reopen: false,
      });
      session.client.onState((state) => {
        if (state === 'expired') this.failures.push('a session on NATS has expired');
      });
      this.clients.push(createNatsClient(session));
    }
  }

  private async work(client: Client, index: number): Promise<void> {
    for (let number = 1; this.running; number += 1) {
      const path = `${this.parent}/${index}-${number}`;
      const startMs = performance.now();
      try {
        await client.create(path);
        const atMs = performance.now();
        this.writes.push({ atMs, latencyMs: atMs - startMs });
        this.acknowledged.push(path);
        const data = await client.read(path);
        if (data !== path) this.failures.push(`${path} was created, and then read as ${data}`);
      } catch (error) {
        this.failures.push(`${path}: ${String(error)}`);
        return;
      }
    }
  }
}

function createTcpClient(client: ZooKeeperClient): Client {
  /** Retries after a connection loss. `attempts` counts from 1. */
  const retry = async <Answer>(send: (attempts: number) => Promise<Answer>): Promise<Answer> => {
    for (let attempts = 1; ; attempts += 1)
      try {
        return await send(attempts);
      } catch (error) {
        if (!(error instanceof ConnectionEndedError)) throw error;
      }
  };
  return {
    create: (path) =>
      retry(async (attempts) => {
        const { error } = await client.request(create(path, { data: path }));
        // An earlier attempt succeeded, but its reply was lost with the connection.
        const wasApplied = error === NODE_EXISTS && attempts > 1;
        if (error !== 0 && !wasApplied) throw new Error(`create failed with error ${error}`);
      }),
    read: (path) =>
      retry(async () => {
        const { error, body } = await client.request(getData(path));
        if (error !== 0) throw new Error(`getData failed with error ${error}`);
        return body.data;
      }),
    async close() {
      client.disconnect();
    },
  };
}

function createNatsClient(session: CoordSession): Client {
  return {
    async create(path) {
      await session.request('create', { path, data: path });
    },
    async read(path) {
      const { data } = await session.request('get', { path });
      return Buffer.from(data ?? '').toString();
    },
    close: () => session.close(),
  };
}
