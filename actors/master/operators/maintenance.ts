/** Which agents operators have taken out of use, for a while or for good: kept in the tree for the next leader. */
import { z } from 'zod';
import type { DrainView } from '../../../protocol/cluster/cluster-api.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { AgentId } from '../../../protocol/core/ids.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { AclEntry } from '../../../protocol/znodes/operations.ts';
import { treePaths } from '../../../protocol/znodes/paths.ts';
import type { TreeReader } from '../../client/tree-reader.ts';
import type { Logger } from '../../ports/actor.ts';
import type { WriteGroup } from '../../shared/scheduler/bundled.ts';
import { TreeRecords } from '../leadership/tree-records.ts';

/** Data of `/mesozoo/maintenance/<agent>`. Wall times: the next leader goes by them too. */
const record = z.discriminatedUnion('state', [
  z.object({
    state: z.literal('draining'),
    hostname: z.string(),
    sinceMs: z.number(),
    untilMs: z.number().optional(),
    graceSecondsMax: z.number().optional(),
    thenGone: z.boolean().optional(),
  }),
  z.object({ state: z.literal('gone'), hostname: z.string(), sinceMs: z.number() }),
]);
export type MaintenanceRecord = z.output<typeof record>;
export type DrainRecord = Extract<MaintenanceRecord, { state: 'draining' }>;

export function drainViewOf({ sinceMs, untilMs }: DrainRecord): DrainView {
  return { sinceMs, ...(untilMs !== undefined && { untilMs }) };
}

export class Maintenance {
  private readonly log: Logger;
  private readonly records = new Map<AgentId, MaintenanceRecord>();
  private readonly kept = new TreeRecords<AgentId>(treePaths.maintenance);
  private readonly restarting = new Set<AgentId>();
  private readonly keptRestarts = new TreeRecords<AgentId>(treePaths.restarts);

  constructor(log: Logger) {
    this.log = log;
  }

  all(): Iterable<readonly [AgentId, MaintenanceRecord]> {
    return this.records;
  }

  get(agentId: AgentId): MaintenanceRecord | undefined {
    return this.records.get(agentId);
  }

  drainOf(agentId: AgentId): DrainRecord | undefined {
    const found = this.records.get(agentId);
    return found?.state === 'draining' ? found : undefined;
  }

  isGone(agentId: AgentId): boolean {
    return this.records.get(agentId)?.state === 'gone';
  }

  /** Throws BAD_REQUEST when there are too many, and then nothing has changed. */
  set(agentId: AgentId, found: MaintenanceRecord): void {
    if (!this.records.has(agentId) && this.records.size >= limits.agentsInMaintenance)
      throw new MesozooError(
        'BAD_REQUEST',
        `${limits.agentsInMaintenance} agents are drained or gone for good, and there can be no more: undrain some first`,
      );
    this.records.set(agentId, found);
    this.kept.set(agentId, found);
  }

  remove(agentId: AgentId): void {
    if (this.records.delete(agentId)) this.kept.set(agentId, undefined);
  }

  isRestarting(agentId: AgentId): boolean {
    return this.restarting.has(agentId);
  }

  setRestarting(agentId: AgentId, isRestarting: boolean): void {
    if (isRestarting === this.isRestarting(agentId)) return;
    if (isRestarting) this.restarting.add(agentId);
    else this.restarting.delete(agentId);
    this.keptRestarts.set(agentId, isRestarting ? {} : undefined);
  }

  /** Asks for what a former leader has left. */
  recover(reader: Pick<TreeReader, 'get' | 'children'>): void {
    const restarts = (agentId: AgentId) => this.restarting.add(agentId);
    this.keptRestarts.recover(reader, restarts, restarts);
    this.kept.recover(
      reader,
      (agentId, data) => this.records.set(agentId, record.parse(data)),
      (agentId, error) =>
        this.log.error('maintenance of an agent is not readable', {
          agentId,
          error: String(error),
        }),
    );
  }

  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    return [...this.kept.takeChanges(acl), ...this.keptRestarts.takeChanges(acl)];
  }
}
