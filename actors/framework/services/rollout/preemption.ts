/** Stops preempted instances like any other, and one at a time in the whole cluster. */
import { type Instance, isRetired, listInstances, type Service } from '../model/records.ts';
import type { RolloutDeps } from './instances.ts';

/** How long the next preemption waits for a replacement that has started to become available. */
const REPLACEMENT_WAIT_MS = 60_000;

export class InstancePreemption {
  private readonly deps: RolloutDeps;
  private last: { readonly service: Service; readonly index: number; atMs: number } | undefined;

  constructor(deps: RolloutDeps) {
    this.deps = deps;
  }

  mayPreempt(): boolean {
    const { store, tasks, ports } = this.deps;
    const { last } = this;
    const nowMs = ports.clock.monotonicMs();
    for (const { stopReason, taskId } of store.instancesByTask.values()) {
      if (stopReason?.cause !== 'preemption') continue;
      if (tasks.get(taskId!)?.state === 'TASK_UNREACHABLE') continue;
      if (last !== undefined) last.atMs = nowMs;
      return false;
    }
    if (last === undefined || nowMs - last.atMs > REPLACEMENT_WAIT_MS) return true;
    const isStarting = ({ index, chart, taskId }: Instance) =>
      index === last.index &&
      chart.isActive &&
      chart.value !== 'available' &&
      tasks.get(taskId!)?.attempt !== undefined;
    return !listInstances(last.service).some(isStarting);
  }

  preempt(instance: Instance, message: string): void {
    const { store, ports } = this.deps;
    const { service, index } = instance;
    this.last = { service: store.get(service), index, atMs: ports.clock.monotonicMs() };
    ports.log.info('instance is preempted', { service, index, taskId: instance.taskId });
    if (!isRetired(instance)) store.retireInstance(instance, { cause: 'preemption', message });
  }
}
