/** Decides the waiting calls in batches, and answers them once the quorum has confirmed the batch. */
import { EventEmitter } from 'node:events';
import { CallError, createEtcdError } from './errors.ts';
import type { Log } from './log.ts';
import type { Change, Entry, Store } from './store.ts';

/** How soon an idle adapter's watches see the writes of other adapters. */
const POLL_INTERVAL_MS = 50;
const BATCH_CALLS_MAX = 500;
/** With one more entry, a batch still fits into a multi. */
const BATCH_BYTES_MAX = 128 * 1024;

/** Entries that are not committed yet. `store` does not show them, so each key changes only once. */
export class Batch {
  readonly store: Store;
  readonly entries: Entry[] = [];
  readonly changedKeys = new Set<string | undefined>();
  revision: number;
  isClosed = false;
  private bytes = 0;

  constructor(store: Store) {
    this.store = store;
    this.revision = store.revision;
  }

  /** Returns the entry's index. */
  add(change: Change, value: Buffer = Buffer.of()): number {
    const isExpiry = change.type === 'expire';
    if ('key' in change) this.changedKeys.add(change.key);
    if ('key' in change || (isExpiry && this.store.listLeasedKeys(change.lease).length > 0))
      this.revision += 1;
    this.bytes += JSON.stringify(change).length + value.length;
    this.isClosed = isExpiry || change.type === 'compact' || this.bytes > BATCH_BYTES_MAX;
    return this.store.index + this.entries.push({ change, revision: this.revision, value });
  }
}

type Call = PromiseWithResolvers<unknown> & { decide(batch: Batch): unknown; key?: string };

/** Emits `current` after each contact with the quorum, and `interrupted` when watches must end. */
export class Sequencer extends EventEmitter<{ current: []; interrupted: [Error] }> {
  readonly log: Log;
  private readonly waiting: Call[] = [];
  private wake: (() => void) | undefined;

  constructor(log: Log) {
    super();
    this.log = log;
    this.setMaxListeners(0);
  }

  /** `decide` runs again after a lost race. It may read `key`, and throw a CallError. */
  submit<Reply>(decide: (batch: Batch) => Reply, key?: string): Promise<Reply> {
    const call = { ...Promise.withResolvers<unknown>(), decide, key };
    this.waiting.push(call);
    this.wake?.();
    return call.promise as Promise<Reply>;
  }

  /** Resolves with a store that has every write that was acknowledged before this call. */
  async read(): Promise<Store> {
    await this.submit(() => undefined);
    return this.log.getStore();
  }

  /** Settles only with an error that must stop the adapter. */
  async run(): Promise<never> {
    setInterval(() => this.wake?.(), POLL_INTERVAL_MS);
    for (;;) {
      if (this.waiting.length === 0) await new Promise<void>((resolve) => (this.wake = resolve));
      const calls = this.waiting.splice(0, BATCH_CALLS_MAX);
      try {
        await this.process(calls);
        this.emit('current');
      } catch (error) {
        if (!(error instanceof CallError)) throw error;
        for (const call of [...calls, ...this.waiting.splice(0)]) call.reject(error);
        this.emit('interrupted', createEtcdError('noLeader'));
      }
    }
  }

  private async process(calls: Call[]): Promise<void> {
    let hasTurn = false;
    for (let isCurrent = false; ; isCurrent = true) {
      const { entries, answer } = this.decide(calls);
      if (entries.length > 0) {
        if (await this.log.append(entries, hasTurn)) return answer();
        await this.log.takeTurn();
        hasTurn = true;
      } else if (isCurrent) {
        if (hasTurn) await this.log.freeTurn();
        return answer();
      }
      calls.push(...this.waiting.splice(0, BATCH_CALLS_MAX - calls.length));
      await this.log.catchUp();
    }
  }

  private decide(calls: readonly Call[]) {
    const batch = new Batch(this.log.getStore());
    const nowMs = performance.now();
    const [lease] = batch.store.leaseDeadlinesMs.entries().find(([, atMs]) => atMs < nowMs) ?? [];
    if (lease !== undefined) batch.add({ type: 'expire', lease });
    const postponed: Call[] = [];
    const answers = calls.map((call) => {
      if (batch.isClosed || batch.changedKeys.has(call.key)) return () => postponed.push(call);
      try {
        const reply = call.decide(batch);
        return () => call.resolve(reply);
      } catch (error) {
        if (!(error instanceof CallError)) throw error;
        return () => call.reject(error);
      }
    });
    const answer = () => {
      for (const each of answers) each();
      this.waiting.unshift(...postponed);
    };
    return { entries: batch.entries, answer };
  }
}
