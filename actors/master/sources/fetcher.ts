/**
 * Completes sources on this master with objects from the others. It has one request under way for
 * each source, so a slow link is never flooded.
 */
import type { Ports, Timer } from '#actors/ports/actor.ts';
import type { SourceName } from '#actors/ports/source-store.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { HASH_BYTES } from '#protocol/sources/objects.ts';
import type { LocalSources } from './local-store.ts';
import { toSourceKey } from './names.ts';
import type { PeerMessages, SourcePeers } from './peers.ts';

const FETCH_TIMEOUT_MS = 3_000;
const REQUEST_BYTES = limits.sourceBatchObjects * HASH_BYTES;

interface Job {
  readonly source: SourceName;
  readonly waiting: ((isComplete: boolean) => void)[];
  /** The master that has answered last. Without one, we ask all. */
  peer: string | undefined;
  /** Whether a master was ever named as having the source. Only the first counts, so the job ends. */
  hasHint: boolean;
  /** The objects that the last verification has found missing, and that have not arrived yet. */
  missing: Uint8Array;
}

export class SourceFetcher {
  private readonly ports: Pick<Ports, 'clock' | 'log'>;
  private readonly local: LocalSources;
  private readonly peers: SourcePeers;
  private readonly jobs = new Map<string, Job>();
  private readonly requests = new Map<number, { readonly job: Job; readonly timer: Timer }>();
  private lastNumber = 0;

  constructor(ports: SourceFetcher['ports'], local: LocalSources, peers: SourcePeers) {
    this.ports = ports;
    this.local = local;
    this.peers = peers;
  }

  isFetching(source: SourceName): boolean {
    return this.jobs.has(toSourceKey(source));
  }

  /**
   * Calls `done` later: with true once the source is durable here, and with false if it cannot be
   * stored or no master answers. `peer` is a master that is known to have it.
   */
  complete(source: SourceName, done: (isComplete: boolean) => void, peer?: string): void {
    const key = toSourceKey(source);
    const job = this.jobs.get(key) ?? {
      source,
      waiting: [],
      peer: undefined,
      hasHint: false,
      missing: new Uint8Array(0),
    };
    // A job may be waiting in vain for a lost source that its owner has just uploaded again.
    if (peer !== undefined && !job.hasHint) Object.assign(job, { peer, hasHint: true });
    job.waiting.push(done);
    if (this.jobs.has(key)) return;
    this.jobs.set(key, job);
    this.verify(job);
  }

  onFetched({ number, pack, from }: PeerMessages['fetched']): void {
    const { job, timer } = this.requests.get(number) ?? {};
    if (job === undefined) {
      // The answer is late, or the second to a broadcast. On a slow link, that is the only progress.
      if (pack !== undefined) this.local.run('importPack', { pack }, () => undefined);
    } else if (pack !== undefined) {
      timer!.cancel();
      this.requests.delete(number);
      job.peer = from;
      this.store(job, pack);
    } else if (job.peer === from) this.onUnanswered(number);
  }

  private verify(job: Job): void {
    this.local.run('verify', job.source, (result) => {
      if (result instanceof MesozooError) this.fail(job, result);
      else if ('missing' in result) this.request(job, result.missing);
      else this.finish(job, true);
    });
  }

  private request(job: Job, missing: Uint8Array): void {
    const number = ++this.lastNumber;
    const timer = this.ports.clock.after(FETCH_TIMEOUT_MS, () => this.onUnanswered(number));
    job.missing = missing;
    this.requests.set(number, { job, timer });
    const hashes = missing.subarray(0, REQUEST_BYTES);
    this.peers.send({ type: 'fetch', number, owner: job.source.owner, hashes }, job.peer);
  }

  private onUnanswered(number: number): void {
    const { job, timer } = this.requests.get(number)!;
    timer.cancel();
    this.requests.delete(number);
    if (job.peer === undefined) this.finish(job, false);
    else {
      job.peer = undefined;
      this.verify(job);
    }
  }

  private store(job: Job, pack: Uint8Array): void {
    const { owner } = job.source;
    this.local.run('importPack', { pack }, (failure) => {
      if (failure instanceof MesozooError) return this.fail(job, failure);
      this.local.run('findMissing', { owner, hashes: job.missing }, (missing) => {
        if (missing instanceof MesozooError) this.fail(job, missing);
        else if (missing.length > 0) this.request(job, missing);
        else this.verify(job);
      });
    });
  }

  private fail(job: Job, error: MesozooError): void {
    this.ports.log.error('cannot store a source', { ...job.source, error });
    this.finish(job, false);
  }

  private finish({ source, waiting }: Job, isComplete: boolean): void {
    const key = toSourceKey(source);
    this.jobs.delete(key);
    if (isComplete) this.local.verified.add(key);
    else this.local.verified.delete(key);
    for (const done of waiting) done(isComplete);
  }
}
