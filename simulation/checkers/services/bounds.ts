/**
 * Checks the availability and surge bounds of one service (actors/framework/services/rollout/
 * planner.ts) against the processes that really run. The tree only says when the count has changed,
 * when an instance was retired, and which failures the master could know of.
 */
import { isPreparing } from '#actors/framework/services/model/records.ts';
import { PER_AGENT } from '#protocol/services/service-spec.ts';
import type { Violations } from '../../core/violations.ts';
import {
  getTaskId,
  hasEnded,
  isRetired,
  isServing,
  type ServiceOracle,
  wasUnreachable,
} from '../../oracles/service-oracle.ts';
import type { VirtualProcess } from '../../processes/processes.ts';
import type { ServiceRecord } from '../../records/service-records.ts';

export interface BoundsDeps {
  readonly violations: Violations;
  readonly oracle: ServiceOracle;
  readonly agentCount: number;
  /** Whether the agent of this host may be draining. */
  readonly mayDrain: (hostname: string) => boolean;
}

export class BoundsChecker {
  private readonly deps: BoundsDeps;
  private readonly record: ServiceRecord;
  /** The processes whose retirement has been checked. */
  private readonly retired = new Set<VirtualProcess>();
  /** The surge bound. After a scale-down it falls only as fast as the instances go. */
  private processesMax = 0;

  constructor(deps: BoundsDeps, record: ServiceRecord) {
    this.deps = deps;
    this.record = record;
  }

  /** Called for each write of an instance's record, which precedes the writes of tasks. */
  checkAvailability(): void {
    const { oracle, violations } = this.deps;
    const { name, maxUnavailable } = this.record;
    const all = oracle.listProcesses(name).filter((one) => !this.retired.has(one));
    const leaving = all.find((one) => isRetired(oracle.getTask(one)));
    if (leaving === undefined) return;
    this.retired.add(leaving);
    const { state, seen } = oracle.getTask(leaving);
    const wasListed = seen.has('ready') || seen.has('available');
    if (!isServing(leaving) || !wasListed || state !== 'TASK_RUNNING') return;
    // A process that has died counts until the master has been told.
    const serving = all.filter(
      (one) => one.listenedMs !== undefined && !hasEnded(oracle.getTask(one)),
    );
    const minimum = this.getDesiredCount(serving) - maxUnavailable;
    if (serving.length - 1 < minimum)
      violations.report(
        'service-availability',
        `${getTaskId(leaving)} is retired, although ${name} needs ${minimum} instances, and only ${serving.map(getTaskId)} serve`,
      );
  }

  /** Called after each slot. A process cannot start or end without causing one. */
  checkSurge(): void {
    const { oracle, violations } = this.deps;
    const { name, maxSurge } = this.record;
    const remaining = Math.min(this.processesMax, oracle.listInstanceIds(name).length);
    this.processesMax = Math.max(this.getSurgeBound(), remaining);
    const live = oracle.listProcesses(name).filter(({ end }) => end === undefined);
    if (live.length <= this.processesMax) return;
    // An unreachable instance is replaced, and may return afterwards.
    const replaceable = [...oracle.tasks.values()]
      .filter((task) => wasUnreachable(task) || task.seen.has('TASK_LOST'))
      .map(({ instanceId }) => instanceId);
    const counted = live.filter((one) => !replaceable.includes(oracle.getTask(one).instanceId));
    // Without a `maxSurge` in the file, the drains of up to `count` instances overlap.
    const retired = counted.filter((one) => isRetired(oracle.getTask(one)));
    const lingeringMax = maxSurge === undefined ? Math.max(0, this.processesMax - 1) : 0;
    const lingering = Math.min(retired.length, lingeringMax);
    if (counted.length - lingering > this.processesMax)
      violations.report(
        'service-surge',
        `${name} may have ${this.processesMax} processes, but runs ${counted.map(getTaskId)}`,
      );
  }

  /** For `per-agent`, returns a lower bound: the agents that have an instance and should keep it. */
  private getDesiredCount(serving: readonly VirtualProcess[]): number {
    const { oracle, mayDrain } = this.deps;
    const service = oracle.getService(this.record.name)!;
    const { chart, count, deployments } = service;
    if (chart.value === 'stopping' || chart.value === 'removing') return 0;
    // The instances that a deployment adds start only after its preparation.
    const keptCount = isPreparing(service) ? deployments.at(-1)!.preparation?.keptCount : undefined;
    if (count !== PER_AGENT) return Math.min(count, keptCount ?? count);
    const hosts = serving.filter(isServing).map(({ hostname }) => hostname);
    return new Set(hosts.filter((hostname) => !mayDrain(hostname))).size;
  }

  private getSurgeBound(): number {
    const { oracle, agentCount } = this.deps;
    const { name, maxSurge = 1, canary } = this.record;
    const service = oracle.getService(name);
    if (service === undefined) return 0;
    const { value } = service.deployments.at(-1)!.chart;
    return (
      (service.count === PER_AGENT ? agentCount : service.count) +
      maxSurge +
      (value === 'canary' || value === 'awaitingPromotion' ? canary : 0)
    );
  }
}
