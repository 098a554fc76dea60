/** Options and timing parameters of a master, with their defaults. */

import type { ExecutorName } from '#protocol/agents/messages.ts';
import type { SecretSource } from '#protocol/auth/keyring.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import type { MasterId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { SessionCredentials } from '../../client/contract.ts';
import type { BundledFrameworkFactory } from '../../client/system/bundled-framework.ts';
import { SLICE_WORK_MAX } from '../../core/commit-slicer.ts';
import type { HttpSettings } from '../../shared/http/server.ts';
import type { SingleMetric } from '../../shared/prometheus.ts';
import {
  defaultMinAllocatable,
  type MinAllocatable,
} from '../scheduling/placement/min-allocatable.ts';
import type { PolicyName } from '../scheduling/policies/contract.ts';

export interface MasterOptions {
  readonly cluster: string;
  readonly masterId: MasterId;
  readonly hostname: string;
  readonly ip: string;
  readonly port: number;
  /** Whether `port` refuses plaintext from other hosts. */
  readonly requiresTls?: boolean | undefined;
  /** The ports of the cluster's other servers, on which no service may listen. */
  readonly reservedPorts?: readonly number[] | undefined;
  readonly version: string;
  /** The system's `user:password` for the `digest` ACL scheme, which protects the system znodes. */
  readonly digest: SecretSource;
  /** The Unix account of the user `local`; undefined for root. */
  readonly ownerAccount?: string | undefined;
  /**
   * The executor with which agents run attempts. `noop` finishes at once and is used to benchmark
   * the scheduler.
   */
  readonly executor?: ExecutorName;
  /** The initial scheduling policy. Operators can change it with `mz.policy.set`. */
  readonly policy?: PolicyName;
  /**
   * For this long after its start, the master joins the election only if another candidate exists.
   */
  readonly electionDelayMs?: number;
  /** Called with each new session, before the master joins the election in it. */
  readonly onSessionOpened?: (session: SessionCredentials) => void;
  readonly timing?: Partial<MasterTiming>;
  readonly limits?: Partial<MasterLimits>;
  /** Settings of the HTTP server on `port`. Without them the master serves no HTTP. */
  readonly http?: Omit<HttpSettings, 'port'> | undefined;
  /**
   * Whether NATS currently requires credentials, which means that users other than `local` can
   * reach the znodes.
   */
  readonly requiresCredentials?: (() => boolean) | undefined;
  /** Returns a warning for each other cluster in the NATS account. */
  readonly describeOtherClusters?: () => readonly Problem[];
  /** Process metrics for Prometheus. */
  readonly processMetrics?: () => readonly SingleMetric[];
  readonly offers?: Partial<OfferSettings>;
  /** The framework that runs in the leader's process, and has the submitted tasks and services. */
  readonly bundled: BundledFrameworkFactory;
}

/** How resources are offered to frameworks. */
export interface OfferSettings {
  /** An unanswered offer is rescinded after this time. */
  readonly timeoutMs: number;
  /** The offer timeout while a pending request is short of resources. */
  readonly contendedTimeoutMs: number;
  /** Default duration of the filter on declined resources. */
  readonly refuseSeconds: number;
  /** Upper limit of a framework's `refuse_seconds`. */
  readonly refuseSecondsMax: number;
  readonly minAllocatable: MinAllocatable;
}

const YEAR_SECONDS = 31_536_000;

/**
 * Mesos' defaults, except for the timeouts: in Mesos an offer never expires by default, so a
 * forgotten offer blocks its resources.
 */
export const defaultOffers: OfferSettings = {
  // Mesos frameworks may take long to answer.
  timeoutMs: 30_000,
  contendedTimeoutMs: 2_000,
  refuseSeconds: 5,
  refuseSecondsMax: YEAR_SECONDS,
  minAllocatable: defaultMinAllocatable,
};

export interface MasterTiming {
  /**
   * A crashed leader is replaced after this time. It is the shortest timeout that lets an idle
   * master ping on the slow coalesced timer.
   */
  readonly sessionTimeoutMs: number;
  /** Interval of all periodic work: pings, deadlines, retries and retransmissions. */
  readonly tickMs: number;
  readonly pingIntervalMs: number;
  /**
   * The ping interval of idle agents grows with the number of agents to keep this rate, as with
   * Nomad's `max_heartbeats_per_second`, but only up to a third of the timeout.
   */
  readonly idlePingsPerSecond: number;
  /** An agent that sends nothing for this long becomes unreachable. */
  readonly pingTimeoutMs: number;
  /**
   * An agent that stays unreachable for this long loses its attempts, except batch tasks. One that
   * has announced its restart may be silent for this much longer before it is unreachable.
   */
  readonly agentRemoveTimeoutMs: number;
  /** The wait for an unreachable agent that an operator has set for all batch tasks. */
  readonly batchUnreachableTimeoutMs?: number | undefined;
  /** Without that, the wait of a batch task that is declared repeatable. Others have no limit. */
  readonly repeatableUnreachableTimeoutMs: number;
  /** The removal timeout for an agent that was stopped and left its attempts running. */
  readonly agentRestartTimeoutMs: number;
  /** After a mass failure, which may be a network partition, one agent is removed per interval. */
  readonly removalIntervalMs: number;
  /** How long a new leader waits for the agents of recovered launches to reregister. */
  readonly agentReregisterTimeoutMs: number;
  /** The longest time between the warning signal of an evicted task and its stop signal. */
  readonly warningMsMax: number;
  /** An unanswered launch or kill message is resent after this time. */
  readonly resendMs: number;
  /** Timeout of a request that is relayed to an agent, such as reading output. */
  readonly relayTimeoutMs: number;
  /** How long the master collects the coords' status replies. */
  readonly coordStatusWaitMs: number;
  /** How long a stopping leader waits for requests in flight. */
  readonly shutdownTimeoutMs: number;
  /** How often a warm standby reads the changed znodes. */
  readonly standbyScanMs: number;
}

/** Limits that only tests and the simulator lower. */
export interface MasterLimits {
  /** The work of one slice of a long job (commit-slicer.ts). */
  readonly sliceWorkMax: number;
  /** A turn's writes are split into multis of at most this many operations. */
  readonly multiOperationsMax: number;
}

/** An idle leader runs only every n-th tick. */
export const IDLE_TICKS = 4;

export const defaultTiming: MasterTiming = {
  sessionTimeoutMs: 2_400,
  tickMs: 250,
  pingIntervalMs: 1_000,
  idlePingsPerSecond: 50,
  pingTimeoutMs: 10_000,
  agentRemoveTimeoutMs: 30_000,
  repeatableUnreachableTimeoutMs: 300_000,
  agentRestartTimeoutMs: 600_000,
  removalIntervalMs: 20_000,
  agentReregisterTimeoutMs: 20_000,
  warningMsMax: 300_000,
  resendMs: 3_000,
  relayTimeoutMs: 5_000,
  coordStatusWaitMs: 250,
  shutdownTimeoutMs: 1_000,
  standbyScanMs: 20_000,
};

export const defaultLimits: MasterLimits = {
  sliceWorkMax: SLICE_WORK_MAX,
  multiOperationsMax: limits.multiOperations,
};
