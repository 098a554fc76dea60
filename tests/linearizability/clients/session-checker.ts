/**
 * Checks a session's guarantees beyond linearizability: zxids never decrease, a watch event arrives
 * before any reply that shows its change, and sequence numbers increase.
 */
import { parseSequence } from '#actors/client/recipes/wait-queue.ts';
import type { RunRecord } from '../checker/run-record.ts';

export class SessionChecker {
  private readonly client: string;
  private readonly record: RunRecord;
  private lastZxid = 0;
  private lastNumber = -1;
  /** By path: the version at which the watch was set. */
  private readonly watched = new Map<string, number>();

  constructor(client: string, record: RunRecord) {
    this.client = client;
    this.record = record;
  }

  /** The highest zxid received so far; replies to later requests must not have a lower one. */
  get zxid(): number {
    return this.lastZxid;
  }

  /** `minZxid` is the value of `zxid` when the request was sent. */
  reply(operation: string, zxid: number, minZxid: number): void {
    if (zxid < minZxid)
      this.record.violation(
        `${this.client}: ${operation} was answered at zxid ${zxid} after ${minZxid}`,
      );
    this.lastZxid = Math.max(this.lastZxid, zxid);
  }

  /**
   * Records that a reply contained this data version; `watch` is true if the request also set a
   * watch.
   */
  observeVersion(path: string, version: number, watch = false): void {
    const watched = this.watched.get(path);
    if (watched !== undefined && version > watched) {
      this.record.violation(
        `${this.client}: read version ${version} of ${path} before the event of its watch at version ${watched}`,
      );
      // Report the violation only once.
      this.watched.delete(path);
    }
    if (watch && !this.watched.has(path)) this.watched.set(path, version);
  }

  event(path: string): void {
    this.record.count('watch events');
    this.watched.delete(path);
  }

  /** Called when a client loses its watches and does not set them again. */
  watchesLost(): void {
    this.watched.clear();
  }

  sequentialCreated(path: string): void {
    this.record.sequentialCreated(this.client, path);
    const number = parseSequence(path.slice(-10)) ?? Number.NaN;
    if (!(number > this.lastNumber))
      this.record.violation(`${this.client}: was given ${path} after number ${this.lastNumber}`);
    this.lastNumber = number;
  }
}
