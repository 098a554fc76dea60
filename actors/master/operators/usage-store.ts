/**
 * Checkpoints the users' fair-share usage for the next leader. A checkpoint includes what each user
 * holds, from which the next leader extrapolates, so it is written soon after tasks have started or
 * ended, rarely while they only run, and never in an idle cluster.
 */
import { z } from 'zod';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { WriteGroup } from '../../client/system/bundled-framework.ts';
import { RecordStore } from '../../client/system/record-store.ts';
import type { RecordReader } from '../../client/tree-reader.ts';
import type { Clock, TrustedClock } from '../../ports/actor.ts';
import type { UsageRecord } from '../scheduling/fair-share/fair-share.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';

/** The delay from a change to its checkpoint. It grows with the size of the checkpoint. */
const DELAY_MS = 2_000;
const DELAY_PER_RECORD_MS = 10;
const HOLDING_INTERVAL_MS = 5 * 60_000;
/** An older checkpoint means that the whole cluster was down, and its tasks probably were too. */
const EXTRAPOLATED_MS_MAX = 2 * HOLDING_INTERVAL_MS;
/** Fits in a znode even if every character takes three bytes. The lightest users are left out. */
const CHARACTERS_MAX = 300_000;

const amount = z.number().min(0);
const checkpoint = z.object({
  atMs: z.number(),
  users: z.array(z.tuple([z.string(), z.string(), amount, amount])),
});

export interface UsageStoreDeps {
  readonly clock: Clock;
  readonly trustedClock: TrustedClock;
  readonly ledger: Ledger;
}

export class UsageStore {
  private readonly deps: UsageStoreDeps;
  private readonly records = new RecordStore(treePaths.fairShare);
  private storedVersion = 0;
  private delayMs = DELAY_MS;
  /** The monotonic time of the next checkpoint. */
  private dueMs = Number.POSITIVE_INFINITY;

  constructor(deps: UsageStoreDeps) {
    this.deps = deps;
  }

  recover(reader: RecordReader): void {
    const { trustedClock, ledger } = this.deps;
    this.records.recoverAll(reader, (_, record) => {
      const { atMs, users } = checkpoint.parse(record);
      const ageMs = Math.max(0, trustedClock.nowMs() - atMs);
      ledger.fairShare.restore(users, ageMs, Math.min(ageMs, EXTRAPOLATED_MS_MAX));
      // The tasks may have ended since, which no release would show.
      if (users.some(isHolding)) this.storedVersion = -1;
    });
  }

  tick(): void {
    const { clock, ledger } = this.deps;
    const { fairShare } = ledger;
    const nowMs = clock.monotonicMs();
    if (fairShare.version !== this.storedVersion)
      this.dueMs = Math.min(this.dueMs, nowMs + this.delayMs);
    if (nowMs < this.dueMs) return;
    let characters = 0;
    const users = fairShare.listRecords().filter((record) => {
      characters += JSON.stringify(record).length + 1;
      return characters <= CHARACTERS_MAX;
    });
    this.records.put('usage', { atMs: this.deps.trustedClock.stampMs(), users });
    this.storedVersion = fairShare.version;
    this.delayMs = DELAY_MS + users.length * DELAY_PER_RECORD_MS;
    this.dueMs = users.some(isHolding) ? nowMs + HOLDING_INTERVAL_MS : Number.POSITIVE_INFINITY;
  }

  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    return this.records.takeChanges(acl);
  }
}

function isHolding([, , , heldShare]: UsageRecord): boolean {
  return heldShare > 0;
}
