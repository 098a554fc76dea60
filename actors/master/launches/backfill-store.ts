/**
 * Checkpoints the part of backfill's state that a new leader cannot derive from the launches: which
 * requests have reservations on which agents, and the run times from which predictions are made.
 * Both are written periodically instead of once per task, so a failover loses the changes of the
 * last few seconds.
 */
import { z } from 'zod';
import type { AgentId, RequestId } from '#protocol/core/ids.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { WriteGroup } from '../../client/system/bundled-framework.ts';
import { RecordStore } from '../../client/system/record-store.ts';
import type { TreeReader } from '../../client/tree-reader.ts';
import type { Clock } from '../../ports/actor.ts';
import type { Allocator } from '../scheduling/allocator/allocator.ts';

const RESERVATIONS_INTERVAL_MS = 1_000;
const RUN_TIMES_INTERVAL_MS = 10_000;
/** With the longest names, this many profiles still fit in a znode. */
const PROFILES_STORED_MAX = 1_000;
/** For each reservation, so that all fit in a znode. A larger gang chooses its agents anew. */
const AGENTS_STORED_MAX = 256;

const storedReservations = z.array(z.tuple([z.string(), z.array(z.string())]));
const storedRunTimes = z.array(z.tuple([z.string(), z.number(), z.number()]));

export interface BackfillStoreDeps {
  readonly clock: Clock;
  readonly allocator: Allocator;
}

export class BackfillStore {
  private readonly deps: BackfillStoreDeps;
  private readonly records = new RecordStore(treePaths.backfill);
  private storedHolders = '';
  private storedRunTimesVersion = 0;
  private reservationsDueMs = 0;
  private runTimesDueMs = 0;

  constructor(deps: BackfillStoreDeps) {
    this.deps = deps;
  }

  recover(reader: TreeReader): void {
    const { allocator } = this.deps;
    this.records.recoverAll(reader, (id, record) => {
      if (id === 'run-times') allocator.runTimes.restore(storedRunTimes.parse(record));
      else {
        const holders = storedReservations.parse(record);
        this.storedHolders = holders.join();
        for (const [requestId, agentIds] of holders)
          allocator.backfiller.suspend(requestId as RequestId, agentIds as AgentId[]);
      }
    });
  }

  tick(): void {
    const { runTimes } = this.deps.allocator;
    const nowMs = this.deps.clock.monotonicMs();
    if (nowMs >= this.reservationsDueMs) this.storeReservations(nowMs);
    if (nowMs >= this.runTimesDueMs && runTimes.version !== this.storedRunTimesVersion) {
      this.runTimesDueMs = nowMs + RUN_TIMES_INTERVAL_MS;
      this.storedRunTimesVersion = runTimes.version;
      this.records.put('run-times', runTimes.listRecords(PROFILES_STORED_MAX));
    }
  }

  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    return this.records.takeChanges(acl);
  }

  private storeReservations(nowMs: number): void {
    const holders = this.deps.allocator.backfiller
      .listHolders()
      .map(([requestId, agentIds]) => [requestId, agentIds.slice(0, AGENTS_STORED_MAX)]);
    if (holders.join() === this.storedHolders) return;
    this.reservationsDueMs = nowMs + RESERVATIONS_INTERVAL_MS;
    this.storedHolders = holders.join();
    this.records.put('reservations', holders);
  }
}
