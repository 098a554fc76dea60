/**
 * Checks that preemption takes instances only as a last resort, and one at a time
 * (docs/design/services.md#preemption).
 */
import type { Instance } from '#actors/framework/services/model/records.ts';
import type { Violations } from '../../core/violations.ts';
import { getTaskId, type ServiceOracle } from '../../oracles/service-oracle.ts';

export class PreemptionChecker {
  private readonly violations: Violations;
  private readonly oracle: ServiceOracle;
  private readonly hasLargeTask: () => boolean;
  private readonly preempted = new Set<string>();

  /** Batch work and free resources always suffice for the other tasks, on any agent. */
  constructor(violations: Violations, oracle: ServiceOracle, hasLargeTask: () => boolean) {
    this.violations = violations;
    this.oracle = oracle;
    this.hasLargeTask = hasLargeTask;
  }

  /** Call for each write of an instance's record. */
  onInstanceChanged({ service, taskId, stopReason }: Instance): void {
    const { violations, oracle, preempted } = this;
    if (stopReason?.cause !== 'preemption' || preempted.has(taskId!)) return;
    if (!this.hasLargeTask())
      violations.report(
        'batch-preempted-first',
        `${taskId} stops, although batch work has enough room: ${stopReason.message}`,
      );
    const other = oracle
      .listProcesses(service)
      .find((one) => one.end === undefined && preempted.has(getTaskId(one)));
    if (other !== undefined)
      violations.report(
        'one-preemption-at-a-time',
        `${taskId} is preempted while the preempted ${getTaskId(other)} still runs`,
      );
    preempted.add(taskId!);
  }
}
