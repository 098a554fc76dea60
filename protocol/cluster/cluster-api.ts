import type { Resources } from '../resources/resources.ts';
import type { TaskState } from '../tasks/task-states.ts';

/** An operator wants nothing to run there. Wall times: since when, and when what still runs is killed. */
export interface DrainView {
  readonly sinceMs: number;
  readonly untilMs?: number;
}
export interface AgentView {
  readonly agentId: string;
  readonly hostname: string;
  readonly state: 'active' | 'unreachable' | 'registering';
  readonly total: Resources;
  readonly available: Resources;
  readonly used: { readonly cpus: number; readonly mem: number };
  readonly attributes: Readonly<Record<string, string>>;
  readonly attempts: number;
  readonly registeredAtMs: number;
  readonly drain?: DrainView;
}
export interface FrameworkView {
  readonly owner: string;
  readonly frameworkId: string;
  readonly name: string;
  /** Of its chart. */
  readonly state: string;
  /** Launched, and their end not acknowledged. */
  readonly tasks: number;
  readonly offers: number;
  readonly allocated: Resources;
}
export interface ClusterState {
  readonly cluster: string;
  readonly leader: { readonly masterId: string; readonly epoch: number; readonly since: number };
  readonly agents: readonly AgentView[];
  readonly frameworks: readonly FrameworkView[];
  /** What an operator should see to. */
  readonly warnings?: readonly string[];
  /** Of the task requests. */
  readonly tasks: Readonly<Record<TaskState, number>>;
  readonly coords: readonly {
    readonly id: number;
    readonly role: string;
    readonly ballot: number;
    readonly decidedUpTo: number;
    readonly zxid: number;
  }[];
}
/** By name of the resource; those beyond the first three where there are any. Null is 0 ÷ 0, here and below. */
export interface ResourceShares {
  readonly cpus: number | null;
  readonly mem: number | null;
  readonly disk: number | null;
  readonly [name: string]: number | null;
}
/** Of all, or of one role with those below it: at present, or on average over some time. */
export interface Ratios {
  /** RAR: held by tasks ÷ total of the agents that can be reached. */
  readonly resourceAllocationRatio: ResourceShares;
  /** On offer ÷ the same total. */
  readonly resourceOfferedRatio: ResourceShares;
  /** Reserved for roles, and neither held nor offered. */
  readonly resourceReservedRatio: ResourceShares;
  /** RU: used ÷ the same total, as the agents measure it. */
  readonly resourceUtilization: { readonly cpus: number | null; readonly mem: number | null };
  /** TSD of the task requests: run time ÷ time from submission to end, and the mean time from submission to start. */
  readonly taskSchedulingDelay: {
    readonly ratio: number | null;
    readonly secondsMean: number | null;
  };
  /** TSR of the task requests: finished ÷ ended. */
  readonly taskSuccessRate: number | null;
}
/** What counts tasks is at first of all that the tree still has. */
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
  /** Of the task requests, each queue for itself. */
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
  /** Each with those below it. */
  readonly roles: Readonly<Record<string, RatiosOverTime>>;
  /** How many roles are left out, since they hold least and there are too many. */
  readonly rolesLeftOut: number;
}
