/**
 * Oracle for the task processes that really run on the simulated hosts. Checks that no host is
 * overcommitted and that no attempt is started twice. A process with idle priority takes no cpus.
 */
import type { Resources } from '#protocol/resources/resources.ts';
import type { Violations } from '../core/violations.ts';
import type { VirtualProcess } from '../processes/processes.ts';
import { taskEnvironment } from '../records/task-records.ts';

export class ProcessOracle {
  private readonly violations: Violations;
  private readonly total: Resources;
  private readonly live = new Map<string, Set<VirtualProcess>>();
  /** Processes by idempotency key, in start order. */
  readonly byKey = new Map<string, VirtualProcess[]>();
  readonly byAttempt = new Map<string, VirtualProcess>();

  constructor(violations: Violations, total: Resources) {
    this.violations = violations;
    this.total = total;
  }

  listLive(key: string): readonly VirtualProcess[] {
    return (this.byKey.get(key) ?? []).filter((process) => process.end === undefined);
  }

  started(process: VirtualProcess): void {
    const { hostname, sandbox } = process;
    const live = this.live.getOrInsertComputed(hostname, () => new Set());
    live.add(process);
    const key = getTaskKey(process);
    const earlier = this.byKey.get(key) ?? [];
    const duplicate = this.byAttempt.get(sandbox);
    this.byAttempt.set(sandbox, process);
    if (duplicate !== undefined)
      this.violations.report(
        'no-second-live-attempt',
        `attempt ${sandbox} of ${key} was started twice: on ${duplicate.hostname} and on ${hostname}`,
      );
    this.byKey.set(key, [...earlier, process]);
    this.checkHost(hostname, live);
  }

  ended(process: VirtualProcess): void {
    this.live.get(process.hostname)?.delete(process);
  }

  private checkHost(host: string, live: ReadonlySet<VirtualProcess>): void {
    const sum = (name: string, some = [...live]) =>
      some.reduce((total, { spec }) => total + Number(spec.env[name] ?? 0), 0);
    // A revocable process that is killed gets normal priority, so that it exits at once.
    const owners = [...live].filter(
      ({ spec, isIdle, signalledMs }) =>
        !isIdle && !(spec.isRevocable && signalledMs !== undefined),
    );
    const cpus = sum(taskEnvironment.cpus, owners);
    const mem = sum(taskEnvironment.mem);
    const gpus = sum(taskEnvironment.gpus);
    if (cpus > this.total.cpus || mem > this.total.mem || gpus > this.total.gpus)
      this.violations.report(
        'no-overcommit',
        `${host} runs ${cpus} cpus, ${mem} MiB and ${gpus} GPUs of ${this.total.cpus}, ${this.total.mem} and ${this.total.gpus}: ${[...live].map(({ sandbox }) => sandbox).join(', ')}`,
      );
  }
}

export function getTaskKey(process: VirtualProcess): string {
  return process.spec.env[taskEnvironment.key] ?? process.sandbox;
}
