/**
 * A load of sessionless znode requests over NATS, from several sequential workers. The queue group
 * chooses the coord for each request. Nothing is retried, so every failure is recorded.
 */
import { type Outcome, RequestMultiplexer } from '#actors/client/request-multiplexer.ts';
import { encode } from '#protocol/core/codec.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import type { ZnodeRequestName } from '#protocol/znodes/znode-api.ts';
import { systemClock } from '#runtime/basics/clock.ts';
import { createLogger } from '#runtime/basics/log.ts';
import { systemRandom } from '#runtime/basics/random.ts';
import { connectTransport } from '#runtime/nats/nats.ts';
import type { TestCluster } from './harness.ts';

/** Longer than a coord's own request timeout, so that its error reply arrives first. */
const DEADLINE_MS = 15_000;

export interface SessionlessLoadOptions {
  /** The existing znode under which the load writes. */
  readonly parent: string;
  readonly workers: number;
}

export class SessionlessLoad {
  /** Describes each failure that a client observed. */
  readonly failures: string[] = [];
  completed = 0;
  private readonly parent: string;
  private readonly requests: RequestMultiplexer;
  private readonly close: () => Promise<void>;
  private workers: readonly Promise<void>[] = [];
  private running = true;

  private constructor(parent: string, requests: RequestMultiplexer, close: () => Promise<void>) {
    this.parent = parent;
    this.requests = requests;
    this.close = close;
  }

  static async start(
    cluster: TestCluster,
    { parent, workers }: SessionlessLoadOptions,
  ): Promise<SessionlessLoad> {
    const log = createLogger({ level: 'silent', fields: {} });
    const { transport, close } = await connectTransport({
      url: cluster.natsUrl,
      role: 'client',
      name: 'bare load',
      log,
    });
    const requests = new RequestMultiplexer({
      clock: systemClock,
      random: systemRandom,
      transport,
    });
    const load = new SessionlessLoad(parent, requests, close);
    load.workers = Array.from({ length: workers }, (_, worker) => load.work(worker));
    return load;
  }

  async stop(): Promise<void> {
    this.running = false;
    await Promise.all(this.workers);
    this.requests.close();
    await this.close();
  }

  private async work(worker: number): Promise<void> {
    const path = `${this.parent}/bare-${worker}`;
    await this.request('create', { path });
    while (this.running) {
      await this.request('set', { path, data: String(this.completed) });
      await this.request('get', { path });
      await this.request('get', { path, linearizable: false });
    }
  }

  private async request(name: ZnodeRequestName, body: object): Promise<void> {
    const subject = createSubjects('mz').znode(name);
    const outcome = await new Promise<Outcome>((resolve) => {
      this.requests.request(subject, encode(body, 'json'), DEADLINE_MS, resolve);
    });
    if (outcome.kind === 'reply') this.completed += 1;
    else {
      const reason = outcome.kind === 'error' ? outcome.error.toString() : outcome.kind;
      this.failures.push(`${name}: ${reason}`);
    }
  }
}
