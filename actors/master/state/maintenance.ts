/**
 * Persists which agents are drained, marked as gone, or restarting. The records outlast leaders and
 * registrations; an agent's chart is initialized from them.
 */
import { z } from 'zod';
import type { DrainView } from '#protocol/cluster/cluster-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { WriteGroup } from '../../client/system/bundled-framework.ts';
import { RecordStore } from '../../client/system/record-store.ts';
import type { RecordReader } from '../../client/tree-reader.ts';
import type { TombstoneTable } from '../model/tombstones.ts';

/**
 * Data of `/mesozoo/maintenance/<agent>`. Times are wall times, so that they are valid under the
 * next leader.
 */
const record = z.discriminatedUnion('state', [
  z.object({
    state: z.literal('draining'),
    hostname: z.string(),
    sinceMs: z.number(),
    untilMs: z.number().optional(),
    graceSecondsMax: z.number().optional(),
    /**
     * Whether the agent still starts tasks whose time limit ends before `untilMs`. Unset for a
     * drain that has no deadline, or an immediate one.
     */
    backfills: z.boolean().optional(),
    /** The agent is marked as gone as soon as it has no attempts and no user's volumes left. */
    thenGone: z.boolean().optional(),
    reason: z.string().optional(),
    /** The leave of the agent's host has begun the drain, and no operator has replaced it since. */
    isForLeave: z.boolean().optional(),
  }),
  z.object({
    state: z.literal('gone'),
    hostname: z.string(),
    sinceMs: z.number(),
    unusedSinceMs: z.number().optional(),
  }),
]);
export type MaintenanceRecord = z.output<typeof record>;
type GoneRecord = Extract<MaintenanceRecord, { state: 'gone' }>;
export type DrainRecord = Extract<MaintenanceRecord, { state: 'draining' }>;

/** Returns the wall time by which a new task must reach its limit; 0 if the drain allows none. */
export function getBackfillEndMs({ backfills, thenGone, untilMs = 0 }: DrainRecord): number {
  return backfills && !thenGone ? untilMs : 0;
}

export function acceptsTasks(drain: DrainRecord, nowMs: number): boolean {
  return nowMs < getBackfillEndMs(drain);
}

export function toDrainView(drain: DrainRecord, nowMs: number): DrainView {
  const { sinceMs, untilMs, reason } = drain;
  return {
    sinceMs,
    ...(untilMs !== undefined && { untilMs }),
    ...(reason && { reason }),
    ...(drain.isForLeave && { isForLeave: true }),
    ...(acceptsTasks(drain, nowMs) && { acceptsTasks: true }),
  };
}

export class MaintenanceStore implements TombstoneTable<AgentId> {
  /** The monotonic time at which each gone agent was last heard. */
  readonly rejectedAtMs = new Map<AgentId, number>();
  private readonly records = new Map<AgentId, MaintenanceRecord>();
  private readonly znodes = new RecordStore(treePaths.maintenance);
  private readonly restarting = new Set<AgentId>();
  private readonly restartZnodes = new RecordStore(treePaths.restarts);

  all(): Iterable<readonly [AgentId, MaintenanceRecord]> {
    return this.records;
  }

  get(agentId: AgentId): MaintenanceRecord | undefined {
    return this.records.get(agentId);
  }

  getDrain(agentId: AgentId): DrainRecord | undefined {
    const found = this.records.get(agentId);
    return found?.state === 'draining' ? found : undefined;
  }

  isGone(agentId: AgentId): boolean {
    return this.records.get(agentId)?.state === 'gone';
  }

  get drainCount(): number {
    return this.records.size - this.listTombstones().length;
  }

  /** Throws BAD_REQUEST without changing anything if too many agents are drained. */
  set(agentId: AgentId, found: MaintenanceRecord): void {
    const isNewDrain = found.state === 'draining' && !this.records.has(agentId);
    if (isNewDrain && this.drainCount >= limits.agentsInMaintenance)
      throw new MesozooError(
        'BAD_REQUEST',
        `the limit of ${limits.agentsInMaintenance} drained agents is reached: undrain some first, or mark them as gone`,
      );
    this.records.set(agentId, found);
    this.znodes.put(agentId, found);
  }

  remove(agentId: AgentId): void {
    if (this.records.delete(agentId)) this.znodes.delete(agentId);
  }

  listTombstones(): [AgentId, GoneRecord][] {
    return [...this.records].filter(
      (entry): entry is [AgentId, GoneRecord] => entry[1].state === 'gone',
    );
  }

  setUnusedSince(agentId: AgentId, unusedSinceMs: number | undefined): void {
    this.set(agentId, { ...(this.get(agentId) as GoneRecord), unusedSinceMs });
  }

  expire(agentId: AgentId): void {
    this.remove(agentId);
    this.setRestarting(agentId, false);
    this.rejectedAtMs.delete(agentId);
  }

  isRestarting(agentId: AgentId): boolean {
    return this.restarting.has(agentId);
  }

  setRestarting(agentId: AgentId, isRestarting: boolean): void {
    if (isRestarting === this.isRestarting(agentId)) return;
    if (isRestarting) this.restarting.add(agentId);
    else this.restarting.delete(agentId);
    if (isRestarting) this.restartZnodes.put(agentId, {});
    else this.restartZnodes.delete(agentId);
  }

  /** Reads the records that earlier leaders have written. */
  recover(reader: RecordReader): void {
    const restarts = (agentId: AgentId) => this.restarting.add(agentId);
    this.restartZnodes.recoverAll(reader, restarts);
    this.znodes.recoverAll(reader, (id: AgentId, data) => this.records.set(id, record.parse(data)));
  }

  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    return [...this.znodes.takeChanges(acl), ...this.restartZnodes.takeChanges(acl)];
  }
}
