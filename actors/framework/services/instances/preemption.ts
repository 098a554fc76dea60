/** Stops preempted instances like any other, and one at a time in the whole cluster. */
import { withImageVolumes } from '#protocol/services/spec/image-volumes.ts';
import { findDependents } from '#protocol/services/stop-policy.ts';
import {
  getTargetVersion,
  type Instance,
  isRetired,
  listInstances,
  type Service,
} from '../model/records.ts';
import { getDependencies } from '../needs/dependencies.ts';
import type { Deps } from '../store/deps.ts';

/** How long the next preemption waits for a replacement that has started to become available. */
const REPLACEMENT_WAIT_MS = 60_000;

export class InstancePreemption {
  private readonly deps: Deps;
  private last: { readonly service: Service; readonly index: number; atMs: number } | undefined;

  /** By service, for one round of preemption. */
  private readonly costs = new Map<string, number>();

  constructor(deps: Deps) {
    this.deps = deps;
  }

  /** Begins a round. */
  mayPreempt(): boolean {
    this.costs.clear();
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

  /** What others depend on goes last, and before that what cannot move because of its volumes. */
  getCost(name: string): number {
    const { store } = this.deps;
    if (!this.costs.has(name)) {
      const dependents = findDependents(name, store.services.keys(), (one) =>
        getDependencies(store, one),
      );
      const { volumes = [] } = withImageVolumes(getTargetVersion(store.get(name)));
      this.costs.set(name, 1 + 2 * dependents.length + Math.min(1, volumes.length));
    }
    return this.costs.get(name)!;
  }

  preempt(instance: Instance, message: string): void {
    const { store, ports } = this.deps;
    const { service, index } = instance;
    this.last = { service: store.get(service), index, atMs: ports.clock.monotonicMs() };
    ports.log.info('instance is preempted', { service, index, taskId: instance.taskId });
    if (!isRetired(instance)) store.retireInstance(instance, { cause: 'preemption', message });
  }
}
