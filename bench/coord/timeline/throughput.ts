/** A load that continues through server failures, counted in short time steps. */
import { pause } from '#tests/cluster/harness.ts';
import { type LoadConnection, openConnection, type Server } from '../load/connection.ts';
import { loads } from '../load/loads.ts';
import { generateRequests } from '../load/requests.ts';

export const STEP_MS = 200;
const CONNECTIONS = 12;
const RECONNECT_MS = 20;
const CONNECT_WAIT_MS = 1000;
/** A client moves to the next server after this long without a reply. */
const SILENCE_MS = 3000;

/**
 * Counts successful sets per step. A client that loses its connection reconnects to the next
 * server.
 */
export class Throughput {
  readonly steps: number[];
  private readonly servers: readonly Server[];
  private startMs = 0;
  private going = true;

  constructor(servers: readonly Server[], seconds: number) {
    this.servers = servers;
    this.steps = new Array<number>((seconds * 1000) / STEP_MS).fill(0);
  }

  /** Resolves when the measurement period ends. The znodes of `loads.set` must exist. */
  async run(): Promise<void> {
    this.startMs = performance.now();
    const clients = Array.from({ length: CONNECTIONS }, (_, index) => this.client(index));
    await pause(this.steps.length * STEP_MS);
    this.going = false;
    await Promise.all(clients);
  }

  private server(index: number): Server {
    const server = this.servers[index % this.servers.length];
    if (server === undefined) throw new Error('no servers to load');
    return server;
  }

  private async client(index: number): Promise<void> {
    for (let at = index; this.going; at++) {
      try {
        const connection = await openConnection(this.server(at), CONNECT_WAIT_MS);
        await this.use(connection, index);
        connection.close();
      } catch {
        // A killed or paused server accepts no session. This outage is being measured, so keep
        // retrying.
        await pause(RECONNECT_MS);
      }
    }
  }

  /** Sends requests until the connection breaks or times out, or the measurement ends. */
  private async use(connection: LoadConnection, index: number): Promise<void> {
    let heardMs = performance.now();
    const next = generateRequests(loads.set, index);
    connection.start(loads.set.outstanding, next, (nowMs, _latencyMs, error) => {
      heardMs = nowMs;
      const step = Math.floor((nowMs - this.startMs) / STEP_MS);
      const before = this.steps[step];
      if (error === 0 && before !== undefined) this.steps[step] = before + 1;
    });
    while (this.going && connection.broken === undefined) {
      if (performance.now() - heardMs > SILENCE_MS) return;
      await pause(RECONNECT_MS);
    }
  }
}
