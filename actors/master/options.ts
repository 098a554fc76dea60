/** What a master is started with, and the times by which it acts. */

import type { ExecutorName } from '../../protocol/agents/orders.ts';
import type { MasterId } from '../../protocol/core/ids.ts';
import type { PlantedBugs } from '../core/planted.ts';
import type { HttpSettings } from '../shared/http/server.ts';
import type { SingleMetric } from '../shared/prometheus.ts';
import type { BundledMaker } from '../shared/scheduler/bundled.ts';
import { defaultLeastOffer, type LeastOffer } from './scheduling/allocator/least-offer.ts';
import type { PolicyName } from './scheduling/policies/contract.ts';

export interface MasterOptions {
  readonly cluster: string;
  readonly masterId: MasterId;
  readonly hostname: string;
  readonly ip: string;
  readonly port: number;
  readonly version: string;
  /** `user:password` of the system for the scheme digest: guards the system's znodes. */
  readonly digest: string;
  /** Of the owner `local`; undefined for root. */
  readonly ownerAccount?: string | undefined;
  /** How agents run attempts; `noop` ends at once and measures the scheduler. */
  readonly executor?: ExecutorName;
  /** The first one; operators may choose another (see `mz.policy.set`). */
  readonly policy?: PolicyName;
  /** So long after its start it stands for election only behind another master. */
  readonly standBackMs?: number;
  readonly timing?: Partial<MasterTiming>;
  /** Where it listens for HTTP, at `port`; without it nowhere. */
  readonly http?: Omit<HttpSettings, 'port'> | undefined;
  /** Whether NATS asks for credentials at this moment: others than `local` then reach the tree. */
  readonly isLocked?: (() => boolean) | undefined;
  /** What its process tells Prometheus about itself. */
  readonly series?: () => readonly SingleMetric[];
  readonly offers?: Partial<OfferSettings>;
  /** The frameworks that live with the leader; the first runs what is submitted on NATS. */
  readonly bundled: readonly BundledMaker[];
  readonly planted?: PlantedBugs;
}

/** How resources are offered to frameworks. */
export interface OfferSettings {
  /** Without an answer an offer is taken back after this long. */
  readonly timeoutMs: number;
  /** The same while a request waits that could do with more room. */
  readonly contendedTimeoutMs: number;
  /** How long what a framework has refused is not offered to it again, where it does not say. */
  readonly refuseSeconds: number;
  /** The most that it can say. */
  readonly refuseSecondsMax: number;
  readonly least: LeastOffer;
}

const YEAR_SECONDS = 31_536_000;

/** Mesos', but for the timeouts: there an offer stands until it is answered, and whoever forgets it keeps it from all. */
export const defaultOffers: OfferSettings = {
  // Frameworks of Mesos may think for long.
  timeoutMs: 30_000,
  contendedTimeoutMs: 2_000,
  refuseSeconds: 5,
  refuseSecondsMax: YEAR_SECONDS,
  least: defaultLeastOffer,
};

export interface MasterTiming {
  /** A leader that dies is replaced after this long: the shortest with which an idle one pings on the slow beat. */
  readonly sessionTimeoutMs: number;
  /** Of everything that is looked after from time to time: pings, deadlines, retries, what is sent again. */
  readonly tickMs: number;
  readonly pingIntervalMs: number;
  /** Without a word from an agent for this long it is unreachable. */
  readonly pingTimeoutMs: number;
  /** An agent that stays unreachable for this long is removed: its attempts are lost. */
  readonly agentRemoveTimeoutMs: number;
  /** The same for one that was stopped and has left its attempts running. */
  readonly agentRestartTimeoutMs: number;
  /** Of many agents that fall silent at once, one is removed in this time: it may be the network. */
  readonly removalIntervalMs: number;
  /** How long a new leader waits for the agents whose attempts it found in the tree. */
  readonly agentReregisterTimeoutMs: number;
  /** A launch or kill of which nothing is heard is sent again after this long. */
  readonly resendMs: number;
  /** Until an agent must have answered a question about output. */
  readonly relayTimeoutMs: number;
  /** How long the coords' answers are gathered. */
  readonly gatherMs: number;
  /** A leader that stops answers what is under way, but waits no longer than this. */
  readonly leavePatienceMs: number;
  /** So often one that does not lead reads what has changed in the tree. */
  readonly readAheadMs: number;
}

/** While it has no work a leader does only every so many ticks. */
export const IDLE_TICKS = 4;

export const defaultTiming: MasterTiming = {
  sessionTimeoutMs: 2_400,
  tickMs: 250,
  pingIntervalMs: 1_000,
  pingTimeoutMs: 10_000,
  agentRemoveTimeoutMs: 30_000,
  agentRestartTimeoutMs: 600_000,
  removalIntervalMs: 20_000,
  agentReregisterTimeoutMs: 20_000,
  resendMs: 3_000,
  relayTimeoutMs: 5_000,
  gatherMs: 250,
  leavePatienceMs: 1_000,
  readAheadMs: 20_000,
};
