/**
 * Follows this host's status at all join servers. They check each other, because one that was
 * removed from the cluster may conceal that (docs/design/access.md#secret-rotation).
 */
import { setTimeout as pause } from 'node:timers/promises';
import { ignoreFailure } from '#protocol/core/errors.ts';
import type { Enrollment } from '../model/enrollment.ts';
import type { Server } from '../model/registry.ts';
import { type Claimant, type HostStatus, hostStatusSchema, LONG_POLL_MS } from './api.ts';
import type { JoinApiClient } from './client.ts';

/** A server that replies this much later than the first has no say in a round. */
const LATE_REPLY_MS = 3_000;
const RETRY_DELAY_MS = 1_000;
/** Limits the rate of rounds, whatever a server answers. */
const ROUND_INTERVAL_MS = 200;

export interface StatusWatcherDeps {
  readonly client: Pick<JoinApiClient, 'call'>;
  readonly signal: AbortSignal;
  /** Shows the servers that this host is running. */
  readonly claimant?: Claimant;
  enrollment(): Pick<Enrollment, 'id' | 'servers' | 'version'>;
  reportError(text: string): void;
}

interface Reply {
  readonly serverId: string;
  readonly status: HostStatus;
}

export class StatusWatcher {
  /** Makes the watcher ask again. A poll from or to an old address would never be answered. */
  endPolls: (() => void) | undefined;
  private readonly deps: StatusWatcherDeps;
  /** The last round's replies. */
  private replies: readonly Reply[] = [];

  constructor(deps: StatusWatcherDeps) {
    this.deps = deps;
  }

  /** Asks all servers. Returns undefined if none has a current status, or none can be believed. */
  async fetch(): Promise<HostStatus | undefined> {
    const replies = await this.runRound((signal, end) =>
      Promise.all(
        this.listOthers().map(async (server) => {
          const reply = await this.ask(server, signal);
          if (reply !== undefined) setTimeout(end, LATE_REPLY_MS).unref();
          return reply;
        }),
      ),
    );
    this.replies = replies.filter((reply) => reply !== undefined);
    const { version } = this.deps.enrollment();
    const current = this.replies.filter(({ status }) => status.version >= version);
    const status = chooseStatus(current);
    if (status === undefined && current.length > 0)
      this.deps.reportError(
        `the hosts ${current.map(({ serverId }) => serverId).join(', ')} disagree on which of them has left the cluster: take the removed one off the network`,
      );
    return status;
  }

  /** Yields every change of the status until the signal aborts. */
  async *watch(): AsyncGenerator<HostStatus> {
    let knownDigest: string | undefined;
    while (!this.deps.signal.aborted) {
      const status = await this.fetch();
      if (status !== undefined && status.digest !== knownDigest) yield status;
      knownDigest = status?.digest ?? knownDigest;
      await pause(ROUND_INTERVAL_MS);
      // Without other servers, the registry watch of this host may add one at any time.
      if (this.listOthers().length === 0) await pause(RETRY_DELAY_MS, undefined, { ref: false });
      else
        await this.runRound((signal, end) => {
          this.endPolls = end;
          return Promise.race(this.listOthers().map((each) => this.waitForChange(each, signal)));
        });
    }
  }

  private async waitForChange(server: Server, signal: AbortSignal): Promise<void> {
    const knownDigest = this.replies.find(({ serverId }) => serverId === server.id)?.status.digest;
    while (!signal.aborted && (await this.ask(server, signal, knownDigest)) === undefined)
      await pause(RETRY_DELAY_MS, undefined, { signal }).catch(() => undefined);
  }

  /**
   * Returns undefined if the server is unreachable, refuses the request or sends an invalid status,
   * and if the round ends first.
   */
  private async ask(server: Server, signal: AbortSignal, knownDigest?: string) {
    const reply = await this.deps.client
      .call(
        'status',
        { knownDigest, claimant: this.deps.claimant },
        { server, signal, waitMs: LONG_POLL_MS },
      )
      .catch(ignoreFailure);
    const status = hostStatusSchema.safeParse(reply).data;
    return status && { serverId: server.id, status };
  }

  /** Aborts the requests of `run` when it calls `end` or returns, and at the latest after a long poll. */
  private async runRound<T>(run: (signal: AbortSignal, end: () => void) => Promise<T>) {
    const round = new AbortController();
    const end = () => round.abort();
    const timer = setTimeout(end, LONG_POLL_MS);
    try {
      return await run(AbortSignal.any([this.deps.signal, round.signal]), end);
    } finally {
      clearTimeout(timer);
      end();
    }
  }

  private listOthers(): Server[] {
    const { id, servers } = this.deps.enrollment();
    return servers.filter((server) => server.id !== id);
  }
}

/**
 * Believes the servers that the fewest replies report as removed, and of those the newest. Returns
 * undefined if those servers report each other as removed.
 */
function chooseStatus(replies: readonly Reply[]): HostStatus | undefined {
  const isRemoval = ({ status }: Reply) => status.state === 'left';
  if (2 * replies.filter(isRemoval).length > replies.length) return replies.find(isRemoval)!.status;
  // A host that has left is told no servers.
  const countOmissions = ({ serverId }: Reply, among = replies) =>
    among.filter(
      ({ status }) => status.state !== 'left' && !status.servers.some(({ id }) => id === serverId),
    ).length;
  const fewest = Math.min(...replies.map((reply) => countOmissions(reply)));
  const credible = replies.filter((reply) => countOmissions(reply) === fewest);
  const [newest] = credible.sort((a, b) => b.status.version - a.status.version);
  if (newest === undefined) return undefined;
  const others = credible.filter((reply) => reply !== newest);
  if (countOmissions(newest, others) > 0) return undefined;
  // If one credible server says that we have left, we believe it against the others. After
  // `mesozoo recover`, only the surviving host knows that the old members have been removed, while
  // those still list each other.
  return (credible.find(isRemoval) ?? newest).status;
}
