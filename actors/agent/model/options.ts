/** The options and timing parameters of an agent. */

import type { AgentInfo } from '#protocol/agents/messages.ts';
import type { Account } from '#protocol/auth/accounts.ts';
import type { SecretSource } from '#protocol/auth/keyring.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import type { ProxyMetrics } from '#protocol/services/catalog.ts';
import type { HostShutdown } from '../../ports/host-shutdown.ts';
import type { HttpSettings } from '../../shared/http/server.ts';
import type { SingleMetric } from '../../shared/prometheus.ts';
import type { HostGpus } from './gpus.ts';
import type { Uptime, UptimeRecord } from './run-time.ts';

/**
 * What happens to tasks when the agent shuts down. `keep`: they keep running, and the next agent
 * process recovers them. `requeue`: they are killed and rescheduled.
 */
export type TasksAtStop = 'keep' | 'requeue';

export interface AgentOptions {
  readonly cluster: string;
  readonly hostname: string;
  /** The address at which other hosts reach the agent and its tasks. */
  readonly ip?: string;
  /** The address on which the host's service proxy listens. Defaults to 127.0.0.1. */
  readonly proxyHost?: string;
  /** The command that runs runtime/ingress/main.ts on this host. */
  readonly ingressArgv?: readonly string[];
  /** The same for runtime/worker/main.ts. */
  readonly workerArgv?: readonly string[];
  /** Where Docker binds the ports of services: `ip`, or behind NAT the host's own address. */
  readonly bindAddress?: string;
  /** Where containers with a network of their own reach a proxy that is otherwise on loopback. */
  readonly bridgeAddress?: string | undefined;
  /** The readable prefix of a new agent's id. */
  readonly name?: string;
  /** The account that the agent runs as. */
  readonly account?: Account;
  /** Undefined on a host without GPUs. */
  readonly gpus?: HostGpus | undefined;
  readonly total: Resources;
  /** Returns the options that can change. `gpus` is a new object once a GPU has appeared. */
  readonly describeHost?: () => Pick<
    AgentOptions,
    'gpus' | 'total' | 'attributes' | 'bridgeAddress'
  >;
  /** Reads the cpus, memory and limits of the host again, for `describeHost`. */
  readonly rereadResources?: () => void;
  /** Why `Processes.lending` is missing, and the remedy. */
  readonly whyNotLending?: string | undefined;
  /** A fixed number of cpus to lend, instead of an estimate. */
  readonly lendableCpus?: number | undefined;
  readonly attributes: Readonly<Record<string, string>>;
  readonly version: string;
  /** The name of the agent's joined host. If set, the agent acts only for that host. */
  readonly joinedHost?: string;
  /**
   * The system's `user:password`, which unseals payloads. With `joinedHost` it is that host's
   * secret.
   */
  readonly digest: SecretSource;
  /** The key of executors' and tasks' tokens, which must outlast a rotation. Defaults to `digest`. */
  readonly executorSecret?: string;
  /** An absolute path, for display only. */
  readonly dataDirectory?: string;
  readonly timing?: Partial<AgentTiming>;
  /** If absent, HTTP is disabled. */
  readonly http?: HttpSettings;
  /** Returns the Prometheus metrics of the process. */
  readonly series?: () => readonly SingleMetric[];
  readonly proxyMetrics?: () => readonly ProxyMetrics[];
  /** If absent, run times are measured with the wall clock. */
  readonly uptime?: () => Uptime;
  readonly uptimeRecord?: UptimeRecord;
  /**
   * Names the boot, the network namespace and the path of the data directory. So it tells an agent
   * on a copied disk from its original, and lasts through a restart (docs/design/hosts.md#copies).
   */
  readonly incarnation?: string | undefined;
  /** Called at shutdown. Defaults to `keep`. */
  readonly tasksAtStop?: () => TasksAtStop;
  /** Without it, a shutdown that has no master neither drains instances nor orders them. */
  readonly hostShutdown?: HostShutdown;
  /** The agent was started only to kill the tasks of a previous run, and launches nothing. */
  readonly onlyCleansUp?: boolean;
}

/** Returns what the agent registers with. */
export function toAgentInfo(options: AgentOptions): AgentInfo {
  const { hostname, ip, http, total, attributes, version, account, whyNotLending } = options;
  const info = { hostname, ip, port: http?.port, total, attributes, version, account };
  return whyNotLending ? { ...info, whyNotLending } : info;
}

export interface AgentTiming {
  /** The range of the exponential backoff between registration attempts, before jitter. */
  readonly registrationBackoffMinMs: number;
  readonly registrationBackoffMaxMs: number;
  /** How long status updates linger to be batched with others. */
  readonly updateLingerMs: number;
  readonly updateRetryMinMs: number;
  readonly updateRetryMaxMs: number;
  /** The state for the agent's znode is reported at most once in this time. */
  readonly znodeIntervalMs: number;
  readonly usageIntervalMs: number;
  /** The time between two readings of the GPUs and the health check. */
  readonly healthIntervalMs: number;
  /** A revocable attempt is ended if it is runnable for this long, and gets almost no cpu time. */
  readonly starvationMs: number;
  /** How long a custom executor may take to subscribe, after its start or a disconnect. */
  readonly executorRegistrationTimeoutMs: number;
  /** The poll interval for followed output. */
  readonly followIntervalMs: number;
  /** Sandboxes of ended attempts are removed when they exceed this age or total size. */
  readonly sandboxRetentionMs: number;
  readonly sandboxBytesMax: number;
  /** At this count no task starts. With a limit on their size, the oldest are removed instead. */
  readonly sandboxesKept: number;
  /** At shutdown: the longest time that a task gets after its warning signal. */
  readonly warningMsMax: number;
  /** At shutdown: how long to wait for the last updates to be acknowledged. */
  readonly stopAcknowledgeMs: number;
  /** The journal is compacted when it exceeds this size. */
  readonly journalCompactBytes: number;
}

/** Has room for the largest array, beside as many other tasks. */
const SANDBOXES_KEPT_MAX = 2_000_000;

export const defaultAgentTiming: AgentTiming = {
  registrationBackoffMinMs: 100,
  registrationBackoffMaxMs: 5_000,
  updateLingerMs: 20,
  updateRetryMinMs: 1_000,
  updateRetryMaxMs: 30_000,
  znodeIntervalMs: 1_000,
  usageIntervalMs: 1_000,
  healthIntervalMs: 10_000,
  starvationMs: 60_000,
  executorRegistrationTimeoutMs: 60_000,
  followIntervalMs: 100,
  sandboxRetentionMs: 7 * 24 * 3_600_000,
  sandboxesKept: SANDBOXES_KEPT_MAX,
  sandboxBytesMax: Number.POSITIVE_INFINITY,
  warningMsMax: 300_000,
  stopAcknowledgeMs: 1_500,
  journalCompactBytes: 4 * 1024 * 1024,
};

/** A kept sandbox takes about 200 bytes, so all of them get a twentieth of the host's memory. */
export function computeSandboxesKept(hostMemoryBytes: number): number {
  return Math.min(SANDBOXES_KEPT_MAX, Math.floor(hostMemoryBytes / 4096));
}
