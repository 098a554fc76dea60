/** Cluster state and metrics (public API): `mz.cluster.state` and `mz.metrics.get`. */

import { z } from 'zod';
import { defineEndpoint, replyType } from '../core/endpoint.ts';
import type { Resources } from '../resources/resources.ts';
import type { TaskState } from '../tasks/task-states.ts';
import type { HostSummary } from './host-api.ts';
import type { Problem } from './problems.ts';

/**
 * A drain in progress. Wall-clock times of its start, and of the deadline at which remaining tasks
 * are killed.
 */
export interface DrainView {
  /** Tasks whose time limit ends before the deadline may still start. */
  readonly acceptsTasks?: true;
  /** The leave of the agent's host has begun this drain, which ends if the leave is cancelled. */
  readonly isForLeave?: true;
  readonly sinceMs: number;
  readonly untilMs?: number;
  readonly reason?: string;
}
/** Why an agent has withdrawn resources. It offers them again by itself. */
export interface AgentFault {
  /** `host`: the health check fails, and nothing starts. `gpus`: only the failed GPUs are withdrawn. */
  readonly scope: 'host' | 'gpus';
  readonly reason: string;
  readonly sinceMs: number;
}
/** What is lent to revocable tasks. Memory is in MiB, and is part of what counts as available. */
export interface LendingView {
  /** The agent's estimate of the cpus that are allocated and unused. It includes the lent ones. */
  readonly lendableCpus: number;
  /** What the revocable tasks have requested. The cpus can exceed the estimate. */
  readonly lent: { readonly cpus: number; readonly mem: number };
  /** Their part of the measured usage. */
  readonly used: { readonly cpus: number; readonly mem: number };
}
export interface AgentView {
  readonly agentId: string;
  /** The name of its host in `hosts`. An agent that was started by hand has its machine's. */
  readonly hostname: string;
  /** The machine's own hostname, unless that is the name of a host. Constraints accept it too. */
  readonly alias?: string | undefined;
  readonly state: 'active' | 'unreachable' | 'registering';
  readonly total: Resources;
  readonly available: Resources;
  readonly used: { readonly cpus: number; readonly mem: number };
  /** Absent if nothing is lendable or lent. */
  readonly lending?: LendingView | undefined;
  readonly attributes: Readonly<Record<string, string>>;
  readonly attempts: number;
  readonly registeredAtMs: number;
  /** The agent's mesozoo version. */
  readonly version?: string;
  readonly drain?: DrainView;
  readonly fault?: AgentFault;
  /** What keeps some tasks from starting on this host, such as a mount that hangs. For people. */
  readonly launchProblems?: readonly string[];
  /** Set if their only evidence is that this user's tasks have failed on the host. */
  readonly launchProblemsOwner?: string;
  /** Set while the host is avoided because tasks fail there: the numbers of those to run again. */
  readonly failedTasks?: readonly string[];
}
export interface FrameworkView {
  readonly owner: string;
  readonly frameworkId: string;
  readonly name: string;
  /** The state of the framework's statechart. */
  readonly state: string;
  /** Launched tasks whose terminal update has not been acknowledged. */
  readonly tasks: number;
  readonly offers: number;
  readonly allocated: Resources;
}
export interface ClusterState {
  readonly cluster: string;
  /** The minor release that was last finalized, such as `1.4`. */
  readonly clusterVersion?: string;
  readonly leader: { readonly masterId: string; readonly epoch: number; readonly since: number };
  readonly agents: readonly AgentView[];
  /** Includes those that are down. An agent that was started by hand belongs to none. */
  readonly hosts?: readonly HostSummary[];
  readonly frameworks: readonly FrameworkView[];
  /** The most severe first. */
  readonly problems: readonly Problem[];
  /** Submitted tasks by state. */
  readonly tasks: Readonly<Record<TaskState, number>>;
  readonly coords: readonly {
    readonly id: number;
    readonly role: string;
    readonly ballot: number;
    readonly decidedUpTo: number;
    readonly zxid: number;
    /** `HOST:PORT` for ZooKeeper clients, even if `/zookeeper/config` does not publish it. */
    readonly clientAddress?: string | undefined;
  }[];
}
/**
 * Ratios by resource name. Resources other than the first three appear only if the cluster has
 * them. Null means 0 ÷ 0, here and below.
 */
export interface ResourceShares {
  readonly cpus: number | null;
  readonly mem: number | null;
  readonly disk: number | null;
  readonly [name: string]: number | null;
}
/**
 * The ratios of the cluster, or of one role including its descendants: current, or averaged over a
 * window.
 */
export interface Ratios {
  /** RAR: allocated to ordinary tasks ÷ total of the reachable agents. */
  readonly resourceAllocationRatio: ResourceShares;
  /** Lent to revocable tasks ÷ the same total. */
  readonly resourceLentRatio?: Ratios['resourceUtilization'];
  /** Offered ÷ the same total. */
  readonly resourceOfferedRatio: ResourceShares;
  /** Reserved for roles but neither allocated nor offered ÷ the same total. */
  readonly resourceReservedRatio: ResourceShares;
  /** RU: used ÷ the same total, as the agents measure it. */
  readonly resourceUtilization: { readonly cpus: number | null; readonly mem: number | null };
  /** The part of RU that revocable tasks use. */
  readonly revocableUtilization?: Ratios['resourceUtilization'];
  /**
   * TSD of submitted tasks: run time ÷ time from submission to end, and the mean time from
   * submission to start.
   */
  readonly taskSchedulingDelay: {
    readonly ratio: number | null;
    readonly secondsMean: number | null;
  };
  /** TSR of submitted tasks: finished ÷ ended, without those that never started. */
  readonly taskSuccessRate: number | null;
  /** The tasks that ended without an attempt: killed, invalid, or after a failed dependency. */
  readonly tasksNeverStarted?: number;
}
/** The top-level task ratios cover all tasks that are still stored in znodes. */
export interface RatiosOverTime extends Ratios {
  readonly lastMinute: Ratios;
  readonly lastHour: Ratios;
}
export interface Metrics extends RatiosOverTime {
  readonly taskSchedulingDelay: Ratios['taskSchedulingDelay'] & {
    readonly secondsP50: number | null;
    readonly secondsP99: number | null;
  };
  readonly counters: Readonly<Record<string, number>>;
  /** Submitted tasks, per queue. */
  readonly queues: Readonly<
    Record<
      string,
      {
        readonly allocatedCpus: number;
        readonly allocatedMem: number;
        readonly waiting: number;
        readonly running: number;
        readonly successRate: number | null;
        readonly delaySecondsMean: number | null;
      }
    >
  >;
  /** Each role includes its descendants. */
  readonly roles: Readonly<Record<string, RatiosOverTime>>;
  /**
   * The number of roles omitted because of `limits.rolesInMetrics`; those with the smallest
   * allocations are omitted.
   */
  readonly rolesLeftOut: number;
}

export const clusterEndpoints = {
  'cluster.state': defineEndpoint({
    description: 'Returns the agents, frameworks, leading master, coords and task counts.',
    request: z.strictObject({}),
    reply: replyType<ClusterState>(),
    permission: 'user',
    audit: 'none',
    webUi: false,
  }),
  'metrics.get': defineEndpoint({
    description:
      'Returns allocation ratio (RAR), scheduling delay (TSD), utilization (RU), success rate (TSR) and counters.',
    request: z.strictObject({}),
    reply: replyType<Metrics>(),
    permission: 'user',
    audit: 'none',
    webUi: true,
  }),
};
