/**
 * A master's figures by Mesos' names. Counters begin with the leadership; a master that does not lead has the same names,
 * with 0. What is not measured here is left out.
 */

import { LOCAL_USER } from '../../../../../protocol/auth/owners.ts';
import type { Steps } from '../../../../../protocol/mesos/codec/long-messages.ts';
import { shapeOf } from '../../../../../protocol/mesos/codec/shapes.ts';
import { mesosRole } from '../../../../../protocol/mesos/resource-forms.ts';
import { dominantShare, inUnits } from '../../../../../protocol/resources/quantities.ts';
import { scalarNames } from '../../../../../protocol/resources/resources.ts';
import { systemMetrics } from '../../../../shared/http/process.ts';
import type { Framework } from '../../../frameworks/framework.ts';
import type { Kernel } from '../../../leadership/kernel.ts';
import { Activity, Counter } from '../../../metrics/recent/activity.ts';
import { Chronicle } from '../../../metrics/recent/chronicle.ts';
import type { Durations } from '../../../metrics/recent/durations.ts';
import { ALL, type Kind, nameOf, presentUse } from '../../../metrics/use.ts';
import type { MasterContext } from '../contract.ts';
import { isActive } from './agents.ts';
import { quotaOf } from './roles.ts';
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
const stateOf = (word: string) => `TASK_${word.toUpperCase()}`;

export function* metricsView({ ports, startedAtMs, servingTerm }: MasterContext): Steps<Metrics> {
  const kernel = servingTerm()?.kernel;
  const snapshot = kernel && (yield* Snapshot.take(kernel, kernel.people.inNameOf(LOCAL_USER)));
  const chronicle = kernel?.chronicle ?? new Chronicle();
  const [sum, active] = [new Activity(), new Counter()];
  const parts: Metrics[] = [];
  sum.addCountsOf(chronicle.former);
  for (const { framework, tasks, unreachable } of snapshot?.allFrameworks() ?? []) {
    yield;
    const states = new Counter();
    for (const { state } of tasks.concat(unreachable)) states.add(state);
    for (const [state, count] of states) active.add(state, count);
    sum.addCountsOf(framework.activity);
    parts.push(ofFramework(framework, states));
  }
  return (function* (): Metrics {
    yield* ofResources(kernel);
    if (kernel !== undefined) yield* ofRoles(kernel);
    yield* below('master/', {
      elected: kernel === undefined ? 0 : 1,
      uptime_secs: (ports.clock.wallMs() - startedAtMs) / 1000,
      ...ofMembers(snapshot, chronicle),
      ...ofMessages(sum, chronicle),
    });
    for (const word of ACTIVE) yield [`master/tasks_${word}`, active.of(stateOf(word))];
    for (const word of ENDED) yield [`master/tasks_${word}`, sum.ends.of(stateOf(word))];
    for (const [cause, count] of sum.causes)
      yield [`master/${cause.toLowerCase().replaceAll('_agent', '_slave')}`, count];
    for (const part of parts) yield* part;
    yield* ofDurations('allocator/mesos/allocation_run_ms', chronicle.allocations);
    yield* ofDurations('registrar/state_store_ms', kernel?.writes.durations);
    yield ['registrar/state_fetch_ms', chronicle.recoveryMs];
    yield ['registrar/log/recovered', kernel === undefined ? 0 : 1];
    yield ['registrar/queued_operations', kernel?.writes.backlog() ?? 0];
    yield* below('', systemMetrics(ports.ownProcess));
  })();
}

function* below(prefix: string, values: Readonly<Record<string, number>>): Metrics {
  for (const [name, value] of Object.entries(values)) yield [prefix + name, value];
}

const RANKS = {
  min: 0,
  p50: 0.5,
  p90: 0.9,
  p95: 0.95,
  p99: 0.99,
  p999: 0.999,
  p9999: 0.9999,
  max: 1,
};

function* ofDurations(name: string, durations: Durations | undefined): Metrics {
  const all = durations?.sortedMs() ?? [];
  yield [name, durations?.lastMs ?? 0];
  yield [`${name}/count`, all.length];
  for (const [word, rank] of Object.entries(RANKS))
    yield [`${name}/${word}`, all[Math.round(rank * (all.length - 1))] ?? 0];
}

function* ofResources(kernel: Kernel | undefined): Metrics {
  yield ['allocator/event_queue_dispatches', 0];
  yield* below('allocator/mesos/', {
    allocation_runs: kernel?.chronicle.allocations.count ?? 0,
    event_queue_dispatches: 0,
  });
  const use = kernel && presentUse(kernel).get(ALL);
  for (const name of scalarNames) {
    const of = (kind: Kind) => use?.[nameOf(kind, name)] ?? 0;
    const [total, used] = [inUnits(of('total')), inUnits(of('held'))];
    const offered_or_allocated = inUnits(of('held') + of('offered'));
    if (name !== 'gpus')
      yield* below(`allocator/mesos/resources/${name}/`, { total, offered_or_allocated });
    yield* below(`master/${name}_`, { total, used, percent: total && used / total });
    yield* below(`master/${name}_revocable_`, { total: 0, used: 0, percent: 0 });
  }
}

function* ofRoles({ roles }: Kernel): Metrics {
  for (const role of [...roles.all()]) {
    const [name, held] = [mesosRole(role.name), role.held.quantities];
    const { guarantee, limit } = quotaOf(roles, role);
    const share = dominantShare(held, roles.whole) / role.settings.weight;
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

function ofMembers(snapshot: Snapshot | undefined, { counts }: Chronicle) {
  const { agents = [], unreachable = [], frameworks = [], kernel } = snapshot ?? {};
  const active = agents.filter((one) =>
    isActive(one, kernel?.operators.maintenance.drainOf(one.id)),
  );
  const away = agents.filter((one) => kernel?.agents.isRestarting(one));
  const connected = frameworks.filter(({ framework }) => framework.lifecycle.matches('subscribed'));
  const [silent, left] = [counts.of('agents unreachable'), counts.of('agents left')];
  return {
    frameworks_active: connected.length,
    frameworks_connected: connected.length,
    frameworks_disconnected: frameworks.length - connected.length,
    frameworks_inactive: frameworks.length - connected.length,
    outstanding_offers: kernel?.offers.size ?? 0,
    operator_event_stream_subscribers: counts.of('subscribers'),
    http_cache_hits: counts.of('answers shared'),
    slaves_active: active.length,
    slaves_inactive: agents.length - active.length,
    slaves_connected: agents.length - away.length,
    slaves_disconnected: away.length,
    slaves_unreachable: unreachable.length,
    slave_registrations: counts.of('agents registered'),
    slave_reregistrations: counts.of('agents returned'),
    slave_removals: silent + left + counts.of('agents removed'),
    'slave_removals/reason_unhealthy': silent,
    'slave_removals/reason_unregistered': left,
    slave_unreachable_scheduled: silent,
    slave_unreachable_completed: silent,
    recovery_slave_removals: counts.of('agents awaited in vain'),
    // None of these happens here.
    'slave_removals/reason_registered': 0,
    slave_unreachable_canceled: 0,
    slave_shutdowns_scheduled: 0,
    slave_shutdowns_canceled: 0,
    slave_shutdowns_completed: 0,
  };
}

function ofMessages({ calls, validCalls, events }: Activity, { counts, agentMessages }: Chronicle) {
  const split = (name: string, all: number, valid: number) => ({
    [`valid_${name}`]: valid,
    [`invalid_${name}`]: Math.max(0, all - valid),
  });
  const splitCalls = (name: string, type: string) =>
    split(name, calls.of(type), validCalls.of(type));
  return {
    dropped_messages: counts.of('messages dropped'),
    messages_decline_offers: calls.of('DECLINE'),
    messages_executor_to_framework: agentMessages.of('message'),
    messages_exited_executor: counts.of('executors ended'),
    messages_framework_to_executor: calls.of('MESSAGE'),
    messages_kill_task: calls.of('KILL'),
    messages_launch_tasks: calls.of('ACCEPT'),
    messages_operation_status_update_acknowledgement: calls.of('ACKNOWLEDGE_OPERATION_STATUS'),
    messages_reconcile_operations: calls.of('RECONCILE_OPERATIONS'),
    messages_reconcile_tasks: calls.of('RECONCILE'),
    messages_register_framework: counts.of('frameworks registered'),
    messages_register_slave: counts.of('agents registered'),
    messages_reregister_framework: counts.of('frameworks returned'),
    messages_reregister_slave: counts.of('agents returned'),
    messages_resource_request: calls.of('REQUEST'),
    messages_revive_offers: calls.of('REVIVE'),
    messages_status_update: agentMessages.of('status'),
    messages_status_update_acknowledgement: calls.of('ACKNOWLEDGE'),
    messages_suppress_offers: calls.of('SUPPRESS'),
    messages_unregister_framework: calls.of('TEARDOWN'),
    messages_unregister_slave: agentMessages.of('leaving'),
    ...split(
      'status_updates',
      agentMessages.of('status'),
      agentMessages.of('status') - counts.of('updates of unknown tasks'),
    ),
    ...splitCalls('status_update_acknowledgements', 'ACKNOWLEDGE'),
    ...splitCalls('operation_status_update_acknowledgements', 'ACKNOWLEDGE_OPERATION_STATUS'),
    ...splitCalls('framework_to_executor_messages', 'MESSAGE'),
    ...split('executor_to_framework_messages', agentMessages.of('message'), events.of('MESSAGE')),
    // There are no such messages here, and no such queues: an input is handled when it is read.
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

function* ofFramework(framework: Framework, active: Counter): Metrics {
  const { id, info, activity, suppressed } = framework;
  const prefix = `master/frameworks/${encodeURIComponent(info.name.toWellFormed())}/${id}`;
  for (const [kind, message] of typed) {
    yield [`${prefix}/${kind}`, activity[kind].sum];
    for (const type in shapeOf(message).byName.get('type')!.values)
      if (type !== 'UNKNOWN')
        yield [`${prefix}/${kind}/${type.toLowerCase()}`, activity[kind].of(type)];
  }
  for (const word of ['sent', 'accepted', 'declined'])
    yield [`${prefix}/offers/${word}`, activity.offers.of(word)];
  yield [`${prefix}/offers/rescinded`, activity.events.of('RESCIND')];
  for (const role of framework.roles)
    yield [`${prefix}/roles/${mesosRole(role)}/suppressed`, Number(suppressed.has(role))];
  yield [`${prefix}/subscribed`, Number(framework.lifecycle.matches('subscribed'))];
  for (const word of [...ACTIVE, 'unknown'])
    yield [`${prefix}/tasks/active/task_${word}`, active.of(stateOf(word))];
  for (const word of ENDED)
    yield [`${prefix}/tasks/terminal/task_${word}`, activity.ends.of(stateOf(word))];
}
