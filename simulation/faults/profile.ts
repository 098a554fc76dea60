/**
 * A profile defines the cluster, the workloads and the fault rates of a run. The seed chooses
 * within these ranges.
 */

import type { CoordLimits } from '#actors/coord/config/limits.ts';
import type { MasterLimits, MasterTiming } from '#actors/master/config/options.ts';
import type { SeededRandom } from '../core/random.ts';
import type { NetworkSettings } from '../network/settings.ts';
import type { LoadPeriods } from './load-cycle.ts';

/** Each name seeds the timing of its faults, so renaming one invalidates recorded seeds. */
export const faultKinds = [
  'crashProcess',
  'stopCoord',
  'crashMachine',
  'crashInTurn',
  'crashAllCoords',
  'crashClient',
  'crashMaster',
  'pause',
  'partition',
  'isolateLeader',
  'isolateHolder',
  'slowLeader',
  'cutConnection',
  'restartNats',
  'stopNatsServer',
  'cutRoute',
  'slowDisk',
  'slowAllDisks',
  'failDisk',
  'wipeDisk',
  'rotDisk',
  'breakMount',
  'breakNameService',
  'fillDisk',
  'storm',
  'stopAgent',
  'busyHost',
  'pauseServer',
  'pauseInSync',
  'pauseAllCoords',
  'isolateNode',
  'cutOneWay',
  'loseMessageTypes',
  'delayMessageTypes',
  'repeatMessageTypes',
  'isolateEachLeader',
  'cutFollower',
  'stallTransfers',
  'crashLoop',
  'slowLinks',
  'stopMaster',
  'secondCluster',
  'copyAgent',
  'poisonTask',
] as const;
export type FaultKind = (typeof faultKinds)[number];

export interface Profile {
  readonly name: ProfileName;
  readonly description: string;
  /** Possible quorum sizes; the seed picks one. */
  readonly coords: readonly number[];
  /** Number of additional, non-voting coords. */
  readonly observers?: number;
  readonly coordLimits?: Partial<CoordLimits>;
  readonly masters: number;
  /** Faults that strike one node aim at a node of this kind. */
  readonly target?: 'agent' | 'client';
  readonly masterTiming?: Partial<MasterTiming>;
  readonly masterLimits?: Partial<MasterLimits>;
  readonly agents: number;
  readonly znodeClients: number;
  /** Number of clients that use ZooKeeper's protocol over TCP. */
  readonly zookeeperClients?: number;
  /** Replaces the drawn load. `absent` clients are idle, and often away for about their timeout. */
  readonly clientLoad?: 'absent' | 'busy';
  /** Probability that a client changes the voters during a run. */
  readonly reconfigChance?: number;
  readonly taskClients: number;
  /** The task clients submit bursts of mostly short tasks, which are prefetched. */
  readonly bursts?: boolean;
  /** Instead of task clients, one user submits tasks with time limits, gangs and GPUs. */
  readonly backfill?: true | 'withRevocable';
  /** Runs the workload of workload/services/lending.ts. With `timed`, it also checks for delays. */
  readonly lending?: 'timed' | 'untimed';
  /** Adds masters and agents of its own, with large services beside a full batch queue. */
  readonly fullQueue?: boolean;
  /** Adds masters of its own, a host that goes down, and a webhook. */
  readonly alerts?: boolean;
  /** Starts at the oldest cluster version, and finalizes the upgrade at a random time. */
  readonly upgrade?: boolean;
  /** Adds masters of its own, and publishes task requests. With `masterFaults`, NATS stays up. */
  readonly publishes?: 'masterFaults' | 'allFaults';
  /** Runs the workload of workload/services/preemption.ts, which has its own masters and agents. */
  readonly preemption?: boolean;
  /** Runs the workload of workload/retention.ts, which has its own masters and agents. */
  readonly retention?: boolean;
  /** Adds an external framework. */
  readonly framework?: boolean;
  /** That framework has REVOCABLE_RESOURCES. */
  readonly frameworkBorrows?: boolean;
  /** Adds users who deploy and change services, ones whose agents shut down, with state, or with functions. */
  readonly services?: true | 'shutdown' | 'stateful' | 'functions';
  /** Adds clients that contend for one lock, with these session timeouts. */
  readonly locks?: { readonly clients: number; readonly timeoutsMs: readonly number[] };
  /** Adds an operator and varied tasks, and alternates busy and quiet periods. */
  readonly day?: LoadPeriods;
  /** Adds the liveness phase, which has its own masters and agents. */
  readonly liveness?: true;
  /** Delays the faults, for a workload that can do nothing until its service is up. */
  readonly warmUpMs?: number;
  /** Range of the duration of the fault phase. */
  readonly faultPhaseMs: readonly [number, number];
  /**
   * Limit of the recovery phase: all workloads must complete within this time after the faults are
   * healed.
   */
  readonly recoveryMs: number;
  /** Mean interval between two faults of each kind. */
  readonly everyMs: Readonly<Partial<Record<FaultKind, number>>>;
  /** Probability that a run enables a given fault kind of its profile. */
  readonly kindChance: number;
  readonly network: (random: SeededRandom) => NetworkSettings;
}

/**
 * Whether the profile's checkers allow a server to be late or unreachable for any time. That holds
 * for the quorum's checkers, and for those of every profile with partitions or pauses.
 */
export function toleratesDelays({ masters, everyMs }: Profile): boolean {
  return masters === 0 || everyMs.partition !== undefined || everyMs.pause !== undefined;
}

export type ProfileName =
  | 'no-faults'
  | 'quorum'
  | 'disks'
  | 'partitions'
  | 'sessions'
  | 'cluster'
  | 'failover'
  | 'agents'
  | 'poison'
  | 'schedulers'
  | 'routes'
  | 'alerts'
  | 'power'
  | 'wipes'
  | 'duel'
  | 'lasting-quorum'
  | 'lasting-cluster'
  | 'late'
  | 'restarts'
  | 'bursts'
  | 'day-of-bursts'
  | 'upgrade'
  | 'slow'
  | 'frameworks'
  | 'services'
  | 'shutdown'
  | 'stateful'
  | 'calls'
  | 'call-failovers'
  | 'zookeeper'
  | 'observers'
  | 'clients'
  | 'expiries'
  | 'snapshots'
  | 'locks'
  | 'long-sessions'
  | 'slow-disks'
  | 'busy'
  | 'backfill'
  | 'backfill-lending'
  | 'lending'
  | 'rough-lending'
  | 'full-queue'
  | 'publishes'
  | 'rough-publishes'
  | 'preemption'
  | 'retention'
  | 'day';
