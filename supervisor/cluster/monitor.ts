/**
 * Polls the local cluster and reports its health: each step of the startup, and the recovery after
 * a child exits.
 */

import { setTimeout as pause } from 'node:timers/promises';
import type { Transport } from '#actors/ports/actor.ts';
import { findQuorumProblems } from '#protocol/cluster/health.ts';
import { formatProblem } from '#protocol/cluster/problems.ts';
import type { UpOptions } from '../config/options.ts';
import { formatPath } from '../core/paths.ts';
import type { Reporter } from '../core/reporter.ts';
import type { Cluster } from './cluster.ts';
import { ClusterObserver, type ObservedState } from './observer.ts';
import { formatAgents, formatCoords, formatMasters } from './status-text.ts';

const POLL_MS = 60;
const POLL_MS_MAX = 1000;
/** If the startup takes longer than this, the monitor reports what it is waiting for. */
const SLOW_START_MS = 10_000;
/** A new cluster has no quorum to lose, and its first start also builds the servers' bundles. */
const SLOW_FIRST_START_MS = 60_000;

export interface ClusterMonitorDeps {
  readonly cluster: Cluster;
  readonly reporter: Reporter;
  readonly options: Pick<UpOptions, 'masters' | 'agents'>;
  readonly logsDirectory: string;
  isLocalAgent(agentId: string): boolean;
  readonly stopping: AbortSignal;
}

export class ClusterMonitor {
  private readonly deps: ClusterMonitorDeps;
  observer: ClusterObserver;
  private readonly diagnosisDelayMs: number;
  private isAwaitingRecovery = false;

  constructor(deps: ClusterMonitorDeps, transport: Transport) {
    this.deps = deps;
    this.diagnosisDelayMs = deps.cluster.isNew ? SLOW_FIRST_START_MS : SLOW_START_MS;
    this.observer = new ClusterObserver(transport);
  }

  /** Switches to a new NATS connection. */
  setTransport(transport: Transport): void {
    this.observer = new ClusterObserver(transport);
  }

  /**
   * Reports each step once. Resolves when coords and masters have a leader and every local agent is
   * registered.
   */
  async waitUntilReady(): Promise<void> {
    // Not the supervisor's start, which a download of nats-server may have followed.
    const startedMs = performance.now();
    const { cluster, reporter, options, logsDirectory, stopping } = this.deps;
    const pending = new Set(['coords', 'masters', 'agents']);
    // `detail` is undefined while the coords, or the masters, have no leader.
    const complete = (step: string, detail: string | undefined) => {
      if (detail !== undefined && pending.delete(step)) reporter.success(step, detail);
    };
    let hasReportedDelay = false;
    let diagnosis: string | undefined;
    for (;;) {
      const state = await this.observe();
      if (stopping.aborted) return;
      complete('coords', formatCoords(state, cluster));
      complete('masters', formatMasters(state, options.masters));
      const hasAgents = await this.observer.hasAgents(state, options.agents);
      if (hasAgents && state.leadingMaster !== undefined) {
        complete('agents', formatAgents(state));
        if (pending.size === 0) return;
      }
      if (!hasReportedDelay && performance.now() - startedMs > SLOW_START_MS) {
        hasReportedDelay = true;
        reporter.progress(
          `waiting for ${[...pending].join(', ')}; logs in ${formatPath(logsDirectory)}`,
        );
      }
      if (performance.now() - startedMs > this.diagnosisDelayMs && pending.has('coords')) {
        const [problem] = findQuorumProblems(await this.observer.listCoords(), false);
        const message = formatProblem(problem!);
        if (message !== diagnosis) reporter.progress(message);
        diagnosis = message;
      }
      await pauseSince(startedMs);
    }
  }

  /**
   * Records each coord that responds as initialized, until all have. Some may respond long after
   * the cluster is ready.
   */
  async recordInitializedCoords(onWriteError: (error: unknown) => void): Promise<void> {
    const { cluster, stopping } = this.deps;
    const startedMs = performance.now();
    while (!stopping.aborted) {
      try {
        cluster.markInitialized(this.observer.seenCoords);
      } catch (error) {
        onWriteError(error);
      }
      if (cluster.areAllCoordsInitialized) return;
      await pauseSince(startedMs);
      await this.observe();
    }
  }

  /**
   * Called after a child has exited. Waits until the cluster is healthy again, and reports the
   * current leaders.
   */
  async reportRecovery(): Promise<void> {
    // Another child has exited before, and the wait that began then reports the recovery.
    if (this.isAwaitingRecovery) return;
    this.isAwaitingRecovery = true;
    const { cluster, reporter, options, stopping } = this.deps;
    const sinceMs = performance.now();
    const countBeforeExit = cluster.listRunning().length + 1;
    for (;;) {
      await pause(POLL_MS);
      if (stopping.aborted) return;
      const state = await this.observe();
      // `cluster.size` shrinks if a coord is removed in the meantime.
      const isComplete =
        cluster.listRunning().length >= Math.min(countBeforeExit, cluster.size) &&
        (await this.observer.hasAgents(state, options.agents));
      const coords = formatCoords(state, cluster);
      const masters = formatMasters(state, options.masters);
      if (!isComplete || coords === undefined || masters === undefined) continue;
      if (!(await this.observer.areServing(cluster.coords))) continue;
      if (!(await this.observer.areResponding(cluster.processNames))) continue;
      const seconds = ((performance.now() - sinceMs) / 1000).toFixed(1);
      reporter.success('recovered', `after ${seconds} s: coords ${coords}; masters ${masters}`);
      this.isAwaitingRecovery = false;
      return;
    }
  }

  /** Observes the cluster, leaving out the agents of other hosts. */
  private async observe(): Promise<ObservedState> {
    const state = await this.observer.observe();
    const agents = state.agents.filter(({ agentId }) => this.deps.isLocalAgent(agentId));
    return { ...state, agents };
  }
}

/**
 * Pauses for a twentieth of the time that a wait has taken. Every coord answers each poll, so a fixed
 * rate would add most work to the starts that already lack cpu time.
 */
function pauseSince(startedMs: number): Promise<void> {
  return pause(Math.min(Math.max((performance.now() - startedMs) / 20, POLL_MS), POLL_MS_MAX));
}
