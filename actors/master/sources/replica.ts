/**
 * One master's replica of the sources, on leaders and standbys alike
 * (docs/design/sources.md#replication). It answers the other masters, and passes uploads on to them.
 */
import type { SessionClient } from '#actors/client/session/session-client.ts';
import type { Ports } from '#actors/ports/actor.ts';
import type { SourceStore } from '#actors/ports/source-store.ts';
import type { SecretSource } from '#protocol/auth/keyring.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { SourceFetcher } from './fetcher.ts';
import { LocalSources } from './local-store.ts';
import { toSourceKey } from './names.ts';
import { type PeerMessages, SourcePeers } from './peers.ts';
import { SourceReconciler } from './reconciler.ts';
import { MemorySourceStore } from './store/memory-store.ts';

/** About 5 MB, which delay the other messages on a route only briefly. */
const PUSHES_IN_FLIGHT_MAX = 8;
/** A master that has acknowledged no push for this long no longer holds up those to the others. */
const SILENT_PEER_MS = 10_000;

export class SourceReplica {
  readonly local: LocalSources;
  readonly peers: SourcePeers;
  readonly fetcher: SourceFetcher;
  readonly reconciler: SourceReconciler;
  /** Set by the leadership. */
  onChecked: ((message: PeerMessages['checked']) => void) | undefined;
  private readonly ports: Ports;
  private pushes = 0;
  /** By master: the last push that it has acknowledged, and the monotonic time of that. */
  private readonly acknowledged = new Map<string, { number: number; atMs: number }>();

  /** Lives as long as its ports. Without a store, the sources are held only in memory. */
  constructor(
    ports: Ports & { readonly sourceStore?: SourceStore | undefined },
    client: SessionClient,
    options: { cluster: string; masterId: string; digest: SecretSource },
  ) {
    const { clock, log, sourceStore = new MemorySourceStore(ports, options.digest) } = ports;
    const local = new LocalSources(clock, sourceStore);
    this.ports = ports;
    this.local = local;
    this.peers = new SourcePeers(ports, options);
    this.fetcher = new SourceFetcher(ports, local, this.peers);
    this.reconciler = new SourceReconciler({ clock, log, client, local, fetcher: this.fetcher });
  }

  start(): void {
    const { clock } = this.ports;
    this.peers.listen({
      push: (message) => this.onPush(message),
      received: ({ from, number }) =>
        this.acknowledged.set(from, { number, atMs: clock.monotonicMs() }),
      check: (message) => this.onCheck(message),
      checked: (message) => this.onChecked?.(message),
      fetch: (message) => this.onFetch(message),
      fetched: (message) => this.fetcher.onFetched(message),
      sweep: () => this.reconciler.sweepThoroughly(() => undefined),
    });
  }

  /** Sends a new pack to the other masters, unless one is behind. They fetch the rest at the commit. */
  push(pack: Uint8Array): void {
    const nowMs = this.ports.clock.monotonicMs();
    for (const [masterId, { number, atMs }] of this.acknowledged)
      if (nowMs - atMs > SILENT_PEER_MS) this.acknowledged.delete(masterId);
      else if (this.pushes - number >= PUSHES_IN_FLIGHT_MAX) return;
    this.peers.send({ type: 'push', number: ++this.pushes, pack });
  }

  /** A failure shows at the commit, when the objects are fetched again. */
  private onPush({ from, number, pack }: PeerMessages['push']): void {
    if (this.local.isStalled) return;
    this.local.run('importPack', { pack }, () =>
      this.peers.send({ type: 'received', number }, from),
    );
  }

  private onCheck({ from, owner, id }: PeerMessages['check']): void {
    const source = { owner, id };
    const answer = (state: PeerMessages['checked']['state']) =>
      this.peers.send({ type: 'checked', ...source, state }, from);
    this.reconciler.pin(toSourceKey(source));
    if (this.local.isStalled) answer('failed');
    else {
      if (this.fetcher.isFetching(source)) answer('pending');
      this.fetcher.complete(source, (isComplete) => answer(isComplete ? 'stored' : 'failed'), from);
    }
  }

  private onFetch({ from, number, owner, hashes }: PeerMessages['fetch']): void {
    if (this.local.isUnused || this.local.isStalled) return;
    this.local.run('exportPack', { owner, hashes }, (result) => {
      const pack = result instanceof MesozooError ? undefined : result;
      this.peers.send({ type: 'fetched', number, pack }, from);
    });
  }
}
