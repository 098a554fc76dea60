/** Keeps each owner's sources within a share of what the masters store (docs/design/access.md#shares). */
import type { Clock } from '#actors/ports/actor.ts';
import { type Holder, SharedLimit } from '#actors/shared/auth/shared-limit.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { CommittedSources } from './catalog.ts';
import type { SourceReplica } from './replica.ts';

/** A sweep reads all directories, so refused uploads do not start one after another. */
const SWEEP_AGAIN_MS = 60_000;
/** Each upload that waits for a sweep holds a batch in memory. */
const WAITING_MAX = 64;

const refusal = {
  code: 'QUOTA_EXCEEDED',
  remedy:
    'end the tasks, schedules or services whose sources are not needed, and try again in an hour',
} as const;

interface ShareDeps {
  readonly clock: Clock;
  readonly replica: SourceReplica;
  readonly catalog: CommittedSources;
  readonly getHolder: (owner: string) => Holder;
  readonly afterCommit: (effect: () => void) => void;
}

export class SourceShares {
  private readonly sourceLimit = new SharedLimit({
    what: 'sources',
    limit: limits.sources,
    ...refusal,
  });
  private readonly byteLimit = new SharedLimit({
    what: 'bytes of sources',
    limit: limits.storedSourceBytes,
    ...refusal,
  });
  private readonly objectLimit = new SharedLimit({
    what: 'files and directories in sources',
    limit: limits.storedSourceObjects,
    ...refusal,
  });
  private readonly deps: ShareDeps;
  /** The uploads that wait for the sweep that runs. */
  private waiting: (() => void)[] | undefined;
  private sweptAtMs = Number.NEGATIVE_INFINITY;

  constructor(deps: ShareDeps) {
    this.deps = deps;
  }

  /** Makes room for one more committed source. Throws QUOTA_EXCEEDED. */
  requireRoomForSource(owner: string): void {
    const { catalog, getHolder } = this.deps;
    if (!this.sourceLimit.hasRoom(catalog.counts, getHolder(owner))) catalog.evict(owner);
    this.sourceLimit.require(catalog.counts, getHolder(owner));
  }

  /**
   * Calls `done`, now or after a sweep, with the refusal if the owner may not store `bytes` more.
   * Uploads in progress are not counted, so a share may be exceeded by their few batches.
   */
  makeRoom(owner: string, bytes: number, done: (refusal?: MesozooError) => void): void {
    const { clock, replica, catalog, getHolder, afterCommit } = this.deps;
    const holder = getHolder(owner);
    const refusal =
      this.byteLimit.findRefusal(replica.local.bytes, holder, bytes) ??
      this.objectLimit.findRefusal(replica.local.objects, holder);
    const retry = () => this.makeRoom(owner, bytes, done);
    if (refusal === undefined) done();
    else if (this.waiting?.length === WAITING_MAX)
      done(new MesozooError('TOO_MANY_REQUESTS', 'the master is deleting old sources: try again'));
    else if (this.waiting !== undefined) this.waiting.push(retry);
    else if (catalog.evict(owner) || clock.monotonicMs() - this.sweptAtMs >= SWEEP_AGAIN_MS) {
      this.waiting = [retry];
      // Each sweep lists the znodes, so their removal must be committed first.
      afterCommit(() => this.sweep());
    } else done(refusal);
  }

  listProblems(): Problem[] {
    const { replica, catalog, getHolder } = this.deps;
    return [
      ...this.sourceLimit.listProblems('sources', catalog.counts, getHolder),
      ...this.byteLimit.listProblems('source-bytes', replica.local.bytes, getHolder),
      ...this.objectLimit.listProblems('source-objects', replica.local.objects, getHolder),
    ];
  }

  private sweep(): void {
    const { clock, replica } = this.deps;
    replica.peers.send({ type: 'sweep' });
    // The replica outlives the leadership, but this clock's timers do not.
    replica.reconciler.sweepThoroughly(() =>
      clock.after(0, () => {
        const waiting = this.waiting!;
        this.waiting = undefined;
        this.sweptAtMs = clock.monotonicMs();
        for (const retry of waiting) retry();
      }),
    );
  }
}
