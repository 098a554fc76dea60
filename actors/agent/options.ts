/** What an agent is started with, and the times by which it acts. */

import type { Account } from '../../protocol/auth/accounts.ts';
import type { Resources } from '../../protocol/resources/resources.ts';
import type { PlantedBugs } from '../core/planted.ts';
import type { HttpSettings } from '../shared/http/server.ts';
import type { SingleMetric } from '../shared/prometheus.ts';
import type { Uptime } from './attempts/run-time.ts';
import type { TasksAtStop } from './master/departure.ts';
import type { MachineGpus } from './resources/gpus.ts';

export interface AgentOptions {
  readonly cluster: string;
  readonly hostname: string;
  /** Under which others reach it and its tasks. */
  readonly ip?: string;
  /** For people: the first part of a new agent's id. */
  readonly name?: string;
  /** That it runs as. */
  readonly account?: Account;
  /** Undefined on a machine without any. */
  readonly gpus?: MachineGpus | undefined;
  readonly total: Resources;
  readonly attributes: Readonly<Record<string, string>>;
  readonly version: string;
  /** The name under which its machine has joined: it then speaks for that machine alone, and has no session. */
  readonly machine?: string;
  /**
   * `user:password` of the system for the scheme digest, which guards the agent's znode and opens what is sealed. With
   * `machine`, that machine's own secret.
   */
  readonly digest: string;
  /** From "/" on; only shown. */
  readonly dataDirectory?: string;
  readonly timing?: Partial<AgentTiming>;
  /** Where it listens for HTTP; without it nowhere. */
  readonly http?: HttpSettings;
  /** What its process tells Prometheus about itself. */
  readonly series?: () => readonly SingleMetric[];
  /** Without it, how long attempts have run is told by the wall clock. */
  readonly uptime?: () => Uptime;
  /** Asked when it stops; `keep` without it. */
  readonly tasksAtStop?: () => TasksAtStop;
  /** It was started to end what a former run has left, and starts nothing. */
  readonly onlyCleansUp?: boolean;
  readonly planted?: PlantedBugs;
}

export interface AgentTiming {
  readonly sessionTimeoutMs: number;
  /** Between two tries to register; doubles from the one to the other, with jitter. */
  readonly registrationBackoffMinMs: number;
  readonly registrationBackoffMaxMs: number;
  /** How long status updates wait for others that are likely to follow. */
  readonly updateGatherMs: number;
  readonly updateRetryMinMs: number;
  readonly updateRetryMaxMs: number;
  /** The agent's znode is rewritten at most once in this time. */
  readonly znodeIntervalMs: number;
  readonly usageIntervalMs: number;
  /** For a custom executor to subscribe: after its start, and after it has lost the agent. */
  readonly executorRegistrationTimeoutMs: number;
  /** How often a followed output is looked at. */
  readonly followIntervalMs: number;
  /** Sandboxes of ended attempts are removed when they are older, more or together larger than this. */
  readonly sandboxRetentionMs: number;
  readonly sandboxesKept: number;
  readonly sandboxBytesMax: number;
  /** At a stop: the longest grace between SIGTERM and SIGKILL, whatever a task asks for. */
  readonly stopGraceMaxMs: number;
  /** At a stop: how long the last updates wait to be acknowledged. */
  readonly stopAcknowledgeMs: number;
  /** The journal is written again when it is larger. */
  readonly journalCompactBytes: number;
}

export const defaultAgentTiming: AgentTiming = {
  sessionTimeoutMs: 6_000,
  registrationBackoffMinMs: 100,
  registrationBackoffMaxMs: 5_000,
  updateGatherMs: 20,
  updateRetryMinMs: 1_000,
  updateRetryMaxMs: 30_000,
  znodeIntervalMs: 1_000,
  usageIntervalMs: 1_000,
  executorRegistrationTimeoutMs: 60_000,
  followIntervalMs: 100,
  sandboxRetentionMs: 7 * 24 * 3_600_000,
  sandboxesKept: 100_000,
  sandboxBytesMax: 1024 ** 3,
  stopGraceMaxMs: 3_000,
  stopAcknowledgeMs: 1_500,
  journalCompactBytes: 4 * 1024 * 1024,
};
