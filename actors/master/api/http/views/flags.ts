/**
 * The master's settings under the names of Mesos' flags. Flags without an equivalent are omitted.
 */

import { defaultOffers, defaultTiming } from '#actors/master/config/options.ts';
import { TORN_DOWN_MAX } from '#actors/master/frameworks/framework-manager.ts';
import { limits } from '#protocol/core/limits.ts';
import { formatDuration } from '#protocol/mesos/durations.ts';
import type { MasterContext } from '../core/context.ts';

export function flagsView({ options, servingLeadership }: MasterContext): Record<string, string> {
  const timing = { ...defaultTiming, ...options.timing };
  const { minAllocatable } = { ...defaultOffers, ...options.offers };
  const policy =
    servingLeadership()?.kernel.operators.policy.current.policy ?? options.policy ?? 'fcfs';
  const hasPasswords = options.http?.credentials !== undefined;
  const pairs = minAllocatable.map((amounts) =>
    Object.entries(amounts).map((pair) => pair.join(':')),
  );
  const flags = {
    agent_ping_timeout: formatDuration(timing.pingIntervalMs),
    agent_reregister_timeout: formatDuration(timing.agentReregisterTimeoutMs),
    allocation_interval: formatDuration(timing.tickMs),
    allocator: 'hierarchical',
    authenticate_http_frameworks: hasPasswords,
    authenticate_http_readonly: hasPasswords,
    authenticate_http_readwrite: hasPasswords,
    framework_sorter: policy,
    hostname: options.hostname,
    http_authenticators: 'basic',
    max_agent_ping_timeouts: Math.ceil(timing.pingTimeoutMs / timing.pingIntervalMs),
    max_completed_frameworks: TORN_DOWN_MAX,
    max_completed_tasks_per_framework: limits.completedTasks,
    max_operator_event_stream_subscribers: limits.operatorStreams,
    min_allocatable_resources: pairs.map((some) => some.join(';')).join('|'),
    port: options.port,
    publish_per_framework_metrics: true,
    recovery_agent_removal_limit: '100%',
    registry: 'replicated_log',
    require_agent_domain: false,
    role_sorter: policy,
    zk_session_timeout: formatDuration(timing.sessionTimeoutMs),
  };
  return Object.fromEntries(Object.entries(flags).map(([name, value]) => [name, String(value)]));
}
