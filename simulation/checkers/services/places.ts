/**
 * Checks that instances keep their places beside a full batch queue
 * (docs/design/services.md#places), against the processes that really run. Only cpus are scarce.
 */
import type { Instance } from '#actors/framework/services/model/records.ts';
import type { Violations } from '../../core/violations.ts';
import { getTaskId, isServing, type ServiceOracle } from '../../oracles/service-oracle.ts';
import type { VirtualProcess } from '../../processes/processes.ts';
import { taskEnvironment } from '../../records/task-records.ts';

export interface PlacesDeps {
  readonly violations: Violations;
  readonly oracle: ServiceOracle;
  readonly listRunning: (hostname: string) => readonly VirtualProcess[];
  readonly agentCpus: number;
  /** A service that is bound to one agent and stops first, and the cpus of its smallest version. */
  readonly database: { readonly name: string; readonly cpusMin: number };
  /** Longer than it takes all batch tasks on one agent to end. */
  readonly queuedMsMax: number;
}

export class PlacesChecker {
  private readonly deps: PlacesDeps;
  /** By task id: since when the current leader could have placed it. */
  private readonly queuedSinceMs = new Map<string, number>();
  private readonly retired = new Set<string>();

  constructor(deps: PlacesDeps) {
    this.deps = deps;
  }

  /** While the database has no process, no other one may start in its room. */
  onProcessStarted(process: VirtualProcess): void {
    const { oracle, database, violations } = this.deps;
    const last = oracle.listProcesses(database.name).at(-1);
    if (last?.end === undefined || last.hostname !== process.hostname) return;
    const cpus = this.countFreeCpus(process.hostname);
    if (cpus < database.cpusMin)
      violations.report(
        'instance-keeps-place',
        `${process.sandbox} starts on ${process.hostname}, and leaves ${cpus} cpus to the successor of ${getTaskId(last)}`,
      );
  }

  /** Call for each write of an instance's record. A serving database stops only if its successor fits. */
  onInstanceChanged({ service, taskId, stopReason }: Instance): void {
    const { oracle, database, violations } = this.deps;
    if (service !== database.name || stopReason === undefined || this.retired.has(taskId!)) return;
    this.retired.add(taskId!);
    const process = oracle.listProcesses(service).find((one) => getTaskId(one) === taskId);
    const isReplaced = stopReason.cause === 'update' || stopReason.cause === 'rollback';
    if (process === undefined || !isReplaced || !isServing(process)) return;
    if (!oracle.getTask(process).seen.has('available')) return;
    const { deployments, stableVersion } = oracle.getService(service)!;
    const { version, cause } = deployments.at(-1)!;
    const hasFailed = stopReason.cause === 'rollback' && cause !== 'rollback';
    const successor = hasFailed ? (stableVersion ?? version) : version;
    const needed = oracle.getVersion(service, successor).request.resources.cpus!;
    const cpus = this.countFreeCpus(process.hostname) + getCpus(process);
    if (cpus < needed)
      violations.report(
        'successor-has-room',
        `${taskId} is retired for version ${successor}, which needs ${needed} cpus where there are ${cpus}`,
      );
  }

  /** The instances of the service always fit beside other instances, so none may wait for long. */
  checkQueued(service: string, nowMs: number): void {
    const { oracle, violations, queuedMsMax } = this.deps;
    for (const [taskId, task] of oracle.tasks) {
      if (task.service !== service || task.state !== 'TASK_QUEUED') continue;
      const sinceMs = this.queuedSinceMs.getOrInsertComputed(taskId, () => nowMs);
      if (nowMs - sinceMs > queuedMsMax)
        violations.report(
          'instance-before-batch',
          `${taskId} has waited for ${Math.round(nowMs - sinceMs)} ms, while batch tasks came and went`,
        );
    }
  }

  /** Call while no leader allocates. */
  resetQueued(): void {
    this.queuedSinceMs.clear();
  }

  private countFreeCpus(hostname: string): number {
    const { listRunning, agentCpus } = this.deps;
    return listRunning(hostname).reduce((free, process) => free - getCpus(process), agentCpus);
  }
}

function getCpus({ spec }: VirtualProcess): number {
  return Number(spec.env[taskEnvironment.cpus]);
}
