/**
 * srun's part of PMIx: it starts a node's server when the first task there connects, and carries
 * fences and requests for data between the servers. It does no I/O.
 *
 * A node's leader is its lowest rank, whose connection carries the messages of that node's server.
 * A fence is a barrier at which the participating nodes exchange their data.
 */
import { FAILED_STATUS, type PmiServer } from '../pmi/server.ts';
import type { PmixMessage, PmixMessages } from './messages.ts';

/**
 * Open MPI 5 aborts when the socket to a dead rank closes, and that abort can overtake the rank's
 * exit status. The caller of an abort stays alive, so a rank that ends within this time is the cause.
 */
export const ABORT_DELAY_MS = 1_000;

export interface PmixRouterOptions {
  /** The step's namespace. */
  readonly name: string;
  /** The node name of each rank. */
  readonly nodes: readonly string[];
  /** Decides which exits fail the step, for all versions of PMI. */
  readonly pmi: PmiServer;
  send(rank: number, message: PmixMessage): void;
  log(text: string): void;
}

interface Server {
  port?: number;
  /** The ranks that wait for the port. */
  readonly waiting: number[];
  readonly closed: PromiseWithResolvers<void>;
}

export class PmixRouter {
  private readonly options: PmixRouterOptions;
  /** By rank. */
  private readonly leaders: readonly number[];
  /** By leader. */
  private readonly servers = new Map<number, Server>();
  /** By participants: the incomplete fences, oldest first, each with its arrivals by leader. */
  private readonly fences = new Map<string, Map<number, PmixMessages['fence']>[]>();
  private isClosing = false;

  constructor(options: PmixRouterOptions) {
    this.options = options;
    const byNode = Map.groupBy(options.nodes.keys(), (rank) => options.nodes[rank]);
    this.leaders = options.nodes.map((node) => byNode.get(node)![0]!);
  }

  /** `from` is the rank whose endpoint has sent the message. */
  receive(from: number, message: PmixMessage): void {
    const { pmi, send, log } = this.options;
    const server = this.servers.get(from);
    switch (message.type) {
      case 'connect':
        pmi.initialize(from);
        if (pmi.failure === undefined) this.connect(from);
        break;
      case 'listening':
        server!.port = message.port;
        for (const rank of server!.waiting.splice(0)) send(rank, message);
        break;
      case 'fence':
        this.enterFence(from, message);
        break;
      case 'fetch':
        // All tasks have ended, so nobody waits for the data, and a server that we started now
        // would never be closed. Before that, the rank's node may lack a server because none of its
        // tasks has connected yet.
        if (this.isClosing) break;
        this.ensureServer(this.leaders[message.rank]!);
        send(this.leaders[message.rank]!, message);
        break;
      case 'reply':
        send(message.leader, message);
        break;
      case 'finalize':
        // The rank waits for the reply, so its exit cannot overtake this message.
        pmi.finalize(message.rank);
        send(from, { type: 'reply', id: message.id, leader: from });
        break;
      case 'abort': {
        const failure = pmi.recordAbort(message.rank, message.code);
        setTimeout(() => pmi.fail(failure), ABORT_DELAY_MS).unref();
        break;
      }
      case 'log':
        log(message.text);
        break;
      case 'closed':
        // Every remote rank reports `closed` when its connection ends, even if it runs no server.
        if (server === undefined) break;
        server.closed.resolve();
        if (!this.isClosing)
          pmi.fail({ rank: from, status: FAILED_STATUS, reason: `needs PMIx: ${message.reason}` });
    }
  }

  /** Call it after all tasks have ended. Resolves when the servers have removed their files. */
  close(): Promise<unknown> {
    this.isClosing = true;
    for (const leader of this.servers.keys()) this.options.send(leader, { type: 'close' });
    return Promise.all([...this.servers.values()].map(({ closed }) => closed.promise));
  }

  private connect(rank: number): void {
    const { port, waiting } = this.ensureServer(this.leaders[rank]!);
    if (port === undefined) waiting.push(rank);
    else this.options.send(rank, { type: 'listening', port });
  }

  private ensureServer(leader: number): Server {
    const { name, nodes, send } = this.options;
    if (!this.servers.has(leader)) {
      this.servers.set(leader, { waiting: [], closed: Promise.withResolvers() });
      send(leader, { type: 'serve', name, nodes, leader });
    }
    return this.servers.get(leader)!;
  }

  /** Every participating server gets the data of all, concatenated. */
  private enterFence(from: number, message: PmixMessages['fence']): void {
    const ranks = message.ranks?.toSorted((a, b) => a - b) ?? [...this.leaders.keys()];
    const key = ranks.join();
    const open = this.fences.get(key) ?? [];
    // A fast node may enter the next fence of the same ranks before the last one is complete. So an
    // arrival belongs to the oldest fence that lacks this node, or else opens a new one.
    const arrivals = open.find((each) => !each.has(from)) ?? open[open.push(new Map()) - 1]!;
    this.fences.set(key, open);
    arrivals.set(from, message);
    if (!ranks.every((rank) => arrivals.has(this.leaders[rank]!))) return;
    open.shift();
    if (open.length === 0) this.fences.delete(key);
    const parts = [...arrivals.values()].map((each) => Buffer.from(each.dataBase64, 'base64'));
    const dataBase64 = Buffer.concat(parts).toString('base64');
    for (const [leader, { id }] of arrivals)
      this.options.send(leader, { type: 'reply', id, leader, dataBase64 });
  }
}
