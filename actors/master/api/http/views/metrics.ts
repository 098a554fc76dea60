/**
 * The master's metrics under Mesos' names. Counters start at zero with each leadership; a standby
 * master reports the same names with the value 0. Metrics that we do not measure are omitted.
 */

import type { Kernel } from '#actors/master/kernel/kernel.ts';
import { ALL, computeUsage, type Kind, usageKey } from '#actors/master/metrics/usage.ts';
import { Activity, Counter } from '#actors/master/model/activity.ts';
import type { Framework } from '#actors/master/model/framework.ts';
import { EventBus } from '#actors/master/state/event-bus.ts';
import type { Durations } from '#actors/shared/durations.ts';
import { systemMetrics } from '#actors/shared/http/process-routes.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { getDescriptor } from '#protocol/mesos/codec/descriptors.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { toMesosRole } from '#protocol/mesos/resource-format.ts';
import { dominantShare, inUnits } from '#protocol/resources/quantities.ts';
import { scalarNames } from '#protocol/resources/resources.ts';
import type { MasterContext } from '../core/context.ts';
import { isActive } from './agents.ts';
import { getQuota } from './roles.ts';
import { Snapshot } from './snapshot.ts';

type Metrics = Generator<readonly [name: string, value: number]>;

const ACTIVE = ['staging', 'starting', 'running', 'killing', 'unreachable'];
const ENDED = [
  'finished',
  'failed',
  'killed',
  'error',
  'lost',
  'dropped',
  'gone',
  'gone_by_operator',
];
const toTaskState = (suffix: string) => `TASK_${suffix.toUpperCase()}`;

export function* metricsView({
  ports,
  startedAtMs,
  servingLeadership,
}: MasterContext): Steps<Metrics> {
  const kernel = servingLeadership()?.kernel;
  const snapshot = kernel && (yield* Snapshot.take(kernel, kernel.users.onBehalfOf(LOCAL_USER)));
  const eventBus = kernel?.eventBus ?? new EventBus();
  const [sum, active] = [new Activity(), new Counter()];
  const parts: Metrics[] = [];
  sum.addCounts(eventBus.deletedFrameworks);
  for (const { framework, tasks, unreachable } of snapshot?.allFrameworks() ?? []) {
    yield;
    const states = new Counter();
    for (const { state } of tasks.concat(unreachable)) states.add(state);
    for (const [state, count] of states) active.add(state, count);
    sum.addCounts(framework.activity);
    parts.push(frameworkMetrics(framework, states));
  }
  return (function* (): Metrics {
    yield* resourceMetrics(kernel);
    if (kernel !== undefined) yield* roleMetrics(kernel);
    yield* withPrefix('master/', {
      elected: kernel === undefined ? 0 : 1,
      uptime_secs: (ports.clock.wallMs() - startedAtMs) / 1000,
      ...memberMetrics(snapshot, eventBus),
      ...messageMetrics(sum, eventBus),
    });
    for (const suffix of ACTIVE)
      yield [`master/tasks_${suffix}`, active.count(toTaskState(suffix))];
    for (const suffix of ENDED)
      yield [`master/tasks_${suffix}`, sum.terminalStates.count(toTaskState(suffix))];
    for (const [cause, count] of sum.causes)
      yield [`master/${cause.toLowerCase().replaceAll('_agent', '_slave')}`, count];
    for (const part of parts) yield* part;
    yield* durationMetrics('allocator/mesos/allocation_run_ms', eventBus.allocationTimes);
    yield* durationMetrics('registrar/state_store_ms', kernel?.writes.durations);
    yield ['registrar/state_fetch_ms', eventBus.recoveryMs];
    yield ['registrar/log/recovered', kernel === undefined ? 0 : 1];
    yield ['registrar/queued_operations', kernel?.writes.backlog() ?? 0];
    yield* withPrefix('', systemMetrics(ports.ownProcess));
  })();
}

function* withPrefix(prefix: string, values: Readonly<Record<string, number>>): Metrics {
  for (const [name, value] of Object.entries(values)) yield [prefix + name, value];
}

const QUANTILES = {
  min: 0,
  p50: 0.5,
  p90: 0.9,
  p95: 0.95,
  p99: 0.99,
  p999: 0.999,
  p9999: 0.9999,
  max: 1,
};

function* durationMetrics(name: string, durations: Durations | undefined): Metrics {
  const all = durations?.sortedMs() ?? [];
  yield [name, durations?.lastMs ?? 0];
  yield [`${name}/count`, all.length];
  for (const [suffix, rank] of Object.entries(QUANTILES))
    yield [`${name}/${suffix}`, all[Math.round(rank * (all.length - 1))] ?? 0];
}

function* resourceMetrics(kernel: Kernel | undefined): Metrics {
  yield ['allocator/event_queue_dispatches', 0];
  yield* withPrefix('allocator/mesos/', {
    allocation_runs: kernel?.eventBus.allocationTimes.count ?? 0,
    event_queue_dispatches: 0,
  });
  const use = kernel && computeUsage(kernel).get(ALL);
  for (const name of scalarNames) {
    const of = (kind: Kind) => use?.[usageKey(kind, name)] ?? 0;
    // Of a loan, only the cpus are revocable.
    const [lentCpus, lentOther] = name === 'cpus' ? [of('lent'), 0] : [0, of('lent')];
    const offered_or_allocated = inUnits(of('allocated') + of('offered') + lentOther);
    if (name !== 'gpus')
      yield* withPrefix(`allocator/mesos/resources/${name}/`, {
        total: inUnits(of('total')),
        offered_or_allocated,
      });
    yield* withPrefix(`master/${name}_`, toUseMetrics(of('total'), of('allocated') + lentOther));
    yield* withPrefix(`master/${name}_revocable_`, toUseMetrics(of('lendable'), lentCpus));
  }
}

function toUseMetrics(total: number, used: number) {
  return { total: inUnits(total), used: inUnits(used), percent: total && used / total };
}

function* roleMetrics({ roles }: Kernel): Metrics {
  for (const role of [...roles.all()]) {
    const [name, held] = [toMesosRole(role.name), role.allocated.quantities];
    const { guarantee, limit } = getQuota(roles, role);
    const share = dominantShare(held, roles.clusterTotal) / role.settings.weight;
    if (role.accounts.size > 0) yield [`allocator/mesos/roles/${name}/shares/dominant`, share];
    const prefix = `allocator/mesos/quota/roles/${name}/resources`;
    for (const [resource, amount] of Object.entries(guarantee)) {
      yield [`${prefix}/${resource}/guarantee`, amount];
      yield [`${prefix}/${resource}/offered_or_allocated`, inUnits(held[resource] ?? 0)];
    }
    for (const [resource, amount] of Object.entries(limit))
      yield [`${prefix}/${resource}/limit`, amount];
  }
}

function memberMetrics(snapshot: Snapshot | undefined, { counts }: EventBus) {
  const { agents = [], unreachable = [], frameworks = [], kernel } = snapshot ?? {};
  const active = agents.filter((one) =>
    isActive(one, kernel?.operators.maintenance.getDrain(one.id)),
  );
  const disconnected = agents.filter((one) => one.chart.context.isRestarting);
  const connected = frameworks.filter(({ framework }) => framework.lifecycle.matches('subscribed'));
  const [unreachableCount, left] = [
    counts.count('agents unreachable'),
    counts.count('agents left'),
  ];
  return {
    frameworks_active: connected.length,
    frameworks_connected: connected.length,
    frameworks_disconnected: frameworks.length - connected.length,
    frameworks_inactive: frameworks.length - connected.length,
    outstanding_offers: kernel?.offers.size ?? 0,
    operator_event_stream_subscribers: counts.count('subscribers'),
    http_cache_hits: counts.count('answers shared'),
    slaves_active: active.length,
    slaves_inactive: agents.length - active.length,
    slaves_connected: agents.length - disconnected.length,
    slaves_disconnected: disconnected.length,
    slaves_unreachable: unreachable.length,
    slave_registrations: counts.count('agents registered'),
    slave_reregistrations: counts.count('agents returned'),
    slave_removals: unreachableCount + left + counts.count('agents removed'),
    'slave_removals/reason_unhealthy': unreachableCount,
    'slave_removals/reason_unregistered': left,
    slave_unreachable_scheduled: unreachableCount,
    slave_unreachable_completed: unreachableCount,
    recovery_slave_removals: counts.count('agents awaited in vain'),
    // These events never occur here.
    'slave_removals/reason_registered': 0,
    slave_unreachable_canceled: 0,
    slave_shutdowns_scheduled: 0,
    slave_shutdowns_canceled: 0,
    slave_shutdowns_completed: 0,
  };
}

function messageMetrics(
  { calls, validCalls, events }: Activity,
  { counts, agentMessages }: EventBus,
) {
  const split = (name: string, all: number, valid: number) => ({
    [`valid_${name}`]: valid,
    [`invalid_${name}`]: Math.max(0, all - valid),
  });
  const splitCalls = (name: string, type: string) =>
    split(name, calls.count(type), validCalls.count(type));
  return {
    dropped_messages: counts.count('messages dropped'),
    messages_decline_offers: calls.count('DECLINE'),
    messages_executor_to_framework: agentMessages.count('message'),
    messages_exited_executor: counts.count('executors ended'),
    messages_framework_to_executor: calls.count('MESSAGE'),
    messages_kill_task: calls.count('KILL'),
    messages_launch_tasks: calls.count('ACCEPT'),
    messages_operation_status_update_acknowledgement: calls.count('ACKNOWLEDGE_OPERATION_STATUS'),
    messages_reconcile_operations: calls.count('RECONCILE_OPERATIONS'),
    messages_reconcile_tasks: calls.count('RECONCILE'),
    messages_register_framework: counts.count('frameworks registered'),
    messages_register_slave: counts.count('agents registered'),
    messages_reregister_framework: counts.count('frameworks returned'),
    messages_reregister_slave: counts.count('agents returned'),
    messages_resource_request: calls.count('REQUEST'),
    messages_revive_offers: calls.count('REVIVE'),
    messages_status_update: agentMessages.count('status'),
    messages_status_update_acknowledgement: calls.count('ACKNOWLEDGE'),
    messages_suppress_offers: calls.count('SUPPRESS'),
    messages_unregister_framework: calls.count('TEARDOWN'),
    messages_unregister_slave: agentMessages.count('leaving'),
    ...split(
      'status_updates',
      agentMessages.count('status'),
      agentMessages.count('status') - counts.count('updates of unknown tasks'),
    ),
    ...splitCalls('status_update_acknowledgements', 'ACKNOWLEDGE'),
    ...splitCalls('operation_status_update_acknowledgements', 'ACKNOWLEDGE_OPERATION_STATUS'),
    ...splitCalls('framework_to_executor_messages', 'MESSAGE'),
    ...split(
      'executor_to_framework_messages',
      agentMessages.count('message'),
      events.count('MESSAGE'),
    ),
    // These messages and queues do not exist here: each input is handled as it is read.
    messages_authenticate: 0,
    messages_deactivate_framework: 0,
    messages_operation_status_update: 0,
    messages_update_slave: 0,
    ...split('operation_status_updates', 0, 0),
    event_queue_dispatches: 0,
    event_queue_http_requests: 0,
    event_queue_messages: 0,
  };
}

const typed = [
  ['calls', 'scheduler.Call'],
  ['events', 'scheduler.Event'],
  ['operations', 'Offer.Operation'],
] as const;

function* frameworkMetrics(framework: Framework, active: Counter): Metrics {
  const { id, info, activity, suppressed } = framework;
  const prefix = `master/frameworks/${encodeURIComponent(info.name.toWellFormed())}/${id}`;
  for (const [kind, message] of typed) {
    yield [`${prefix}/${kind}`, activity[kind].sum];
    for (const type in getDescriptor(message).byName.get('type')!.values)
      if (type !== 'UNKNOWN')
        yield [`${prefix}/${kind}/${type.toLowerCase()}`, activity[kind].count(type)];
  }
  for (const suffix of ['sent', 'accepted', 'declined'])
    yield [`${prefix}/offers/${suffix}`, activity.offers.count(suffix)];
  yield [`${prefix}/offers/rescinded`, activity.events.count('RESCIND')];
  for (const role of framework.roles)
    yield [`${prefix}/roles/${toMesosRole(role)}/suppressed`, Number(suppressed.has(role))];
  yield [`${prefix}/subscribed`, Number(framework.lifecycle.matches('subscribed'))];
  for (const suffix of [...ACTIVE, 'unknown'])
    yield [`${prefix}/tasks/active/task_${suffix}`, active.count(toTaskState(suffix))];
  for (const suffix of ENDED)
    yield [
      `${prefix}/tasks/terminal/task_${suffix}`,
      activity.terminalStates.count(toTaskState(suffix)),
    ];
}
