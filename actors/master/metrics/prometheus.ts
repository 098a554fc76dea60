/** The master's Prometheus metrics. docs/reference/metrics.md lists their names. */

import type { Ratios, ResourceShares } from '#protocol/cluster/cluster-api.ts';
import type { HostSummary } from '#protocol/cluster/host-api.ts';
import { isMuted, type Problem } from '#protocol/cluster/problems.ts';
import type { VolumeView } from '#protocol/cluster/volume-api.ts';
import { UNLIMITED_SIZE } from '#protocol/cluster/volume-usage.ts';
import { inUnits } from '#protocol/resources/quantities.ts';
import {
  type MetricFamily,
  type MetricSample,
  type SingleMetric,
  toMetricFamily,
} from '../../shared/prometheus.ts';
import type { Report } from './metrics.ts';
import { extractKind } from './metrics.ts';
import { ALL, type Kind } from './usage.ts';

export interface MasterMetricsInput {
  readonly masterId: string;
  readonly version: string;
  /** Metrics of the process. */
  readonly processMetrics: readonly SingleMetric[];
  readonly preloadedRecords: number;
  readonly droppedRequests: number;
  /** Set only on the leader. */
  readonly leading: LeaderMetricsInput | undefined;
}

export interface LeaderMetricsInput extends Report {
  readonly hosts: readonly HostSummary[];
  readonly agents: Counts;
  readonly frameworks: Counts;
  readonly tasks: Counts;
  readonly epoch: number;
  readonly queueAgeMs: number;
  readonly problems: readonly Problem[];
  readonly schedules: readonly MetricFamily[];
  readonly services: readonly MetricFamily[];
  readonly volumes: readonly VolumeView[];
}
/** Counts by state. */
export type Counts = Readonly<Record<string, number>>;

type Labels = Readonly<Record<string, string>>;

export function masterFamilies({
  masterId,
  version,
  processMetrics,
  preloadedRecords,
  droppedRequests,
  leading,
}: MasterMetricsInput): MetricFamily[] {
  return [
    {
      name: 'mesozoo_master_info',
      kind: 'gauge',
      help: 'Always 1; the labels identify the master',
      samples: [{ value: 1, labels: { id: masterId, version } }],
    },
    toMetricFamily(
      { name: 'mesozoo_master_leading', kind: 'gauge', value: leading === undefined ? 0 : 1 },
      '1 if this master is the leader; only the leader exports cluster metrics',
    ),
    toMetricFamily(
      { name: 'mesozoo_master_preloaded_records', kind: 'gauge', value: preloadedRecords },
      'Tasks and launches preloaded by this warm standby; 0 on the leader',
    ),
    toMetricFamily(
      { name: 'mesozoo_master_dropped_requests_total', kind: 'counter', value: droppedRequests },
      'Task requests that this master could not retain until a leader had handled them',
    ),
    ...processMetrics.map((single) => toMetricFamily(single)),
    ...(leading === undefined ? [] : [...clusterFamilies(leading), ...leading.services]),
  ];
}

function clusterFamilies(facts: LeaderMetricsInput): MetricFamily[] {
  const { metrics, usage } = facts;
  const gauge = (name: string, help: string, samples: readonly MetricSample[]): MetricFamily => ({
    name,
    kind: 'gauge',
    help,
    samples,
  });
  const counts = (name: string, help: string, of: Counts) =>
    gauge(
      name,
      help,
      Object.entries(of).map(([state, value]) => ({ value, labels: { state } })),
    );
  const countGpus = (kind: 'total' | 'available') =>
    facts.hosts.map((host) => ({ value: host[kind].gpus, labels: { host: host.name } }));
  const capacity = extractKind('total', usage.get(ALL));
  /** Exports zeros too, so that time series do not appear and disappear. */
  const amounts = (name: string, help: string, kind: Kind, resources = Object.keys(capacity)) =>
    gauge(
      name,
      help,
      (kind === 'total' || kind === 'lendable'
        ? [ALL]
        : [ALL, ...Object.keys(metrics.roles)]
      ).flatMap((role) => {
        const quantities = extractKind(kind, usage.get(role));
        return resources.map((resource) => ({
          value: inUnits(quantities[resource] ?? 0),
          labels: { ...roleLabels(role), resource },
        }));
      }),
    );
  /** Exports a ratio for the cluster and for each role: current, and over both windows. */
  const ratios = (
    name: string,
    help: string,
    getSamples: (ratios: Ratios, labels: Labels) => readonly MetricSample[],
  ) =>
    gauge(
      name,
      help,
      [[ALL, metrics] as const, ...Object.entries(metrics.roles)].flatMap(([role, of]) =>
        [
          ['now', of] as const,
          ['minute', of.lastMinute] as const,
          ['hour', of.lastHour] as const,
        ].flatMap(([over, each]) => getSamples(each, { ...roleLabels(role), over })),
      ),
    );
  return [
    gauge('mesozoo_master_epoch', 'Grows with every change of the leading master', [
      { value: facts.epoch },
    ]),
    gauge(
      'mesozoo_problem',
      'Always 1; the labels give each problem in "mesozoo status"',
      facts.problems.map((problem) => {
        const { code, severity, object } = problem;
        return { value: 1, labels: { code, severity, object, muted: String(isMuted(problem)) } };
      }),
    ),
    gauge('mesozoo_master_warnings', 'Problems with the code MASTER_WARNING', [
      { value: facts.problems.filter(({ code }) => code === 'MASTER_WARNING').length },
    ]),
    ...facts.schedules,
    gauge('mesozoo_queue_age_seconds', 'Longest current wait of a queued task', [
      { value: facts.queueAgeMs / 1000 },
    ]),
    gauge(
      'mesozoo_host_state',
      'Always 1; the labels give each host and its state',
      facts.hosts.map(({ name, condition }) => ({
        value: 1,
        labels: { host: name, state: condition },
      })),
    ),
    gauge('mesozoo_host_gpus', 'GPUs of each host, even if it is down', countGpus('total')),
    gauge('mesozoo_host_gpus_free', 'Unallocated GPUs of each host', countGpus('available')),
    counts('mesozoo_agents', 'Agents by state', facts.agents),
    counts('mesozoo_frameworks', 'Frameworks by state', facts.frameworks),
    counts('mesozoo_tasks', 'Submitted tasks by state', facts.tasks),
    ...volumeFamilies(facts.volumes),
    amounts(
      'mesozoo_resource_capacity',
      'Total resources of the reachable agents; mem and disk in MiB',
      'total',
    ),
    amounts('mesozoo_resource_allocated', 'Resources allocated to ordinary tasks', 'allocated'),
    amounts('mesozoo_resource_offered', 'Resources in outstanding offers', 'offered'),
    amounts('mesozoo_resource_reserved', 'Reserved resources that are free', 'reserved'),
    amounts('mesozoo_resource_used', 'Resources used by tasks, as measured by the agents', 'used', [
      'cpus',
      'mem',
    ]),
    amounts('mesozoo_resource_lendable', 'Allocated cpus that are unused', 'lendable', ['cpus']),
    amounts('mesozoo_resource_lent', 'Resources lent to revocable tasks', 'lent'),
    amounts(
      'mesozoo_resource_revocable_used',
      'The part of the usage that is revocable',
      'revocableUsed',
      ['cpus', 'mem'],
    ),
    ratios(
      'mesozoo_resource_lent_ratio',
      'Lent resources divided by capacity; not part of RAR',
      (each, labels) => shares(each.resourceLentRatio, labels),
    ),
    ratios(
      'mesozoo_resource_revocable_utilization_ratio',
      'The part of RU that revocable tasks use',
      (each, labels) => shares(each.revocableUtilization, labels),
    ),
    ratios(
      'mesozoo_resource_allocation_ratio',
      'RAR: allocated resources divided by capacity',
      (each, labels) => shares(each.resourceAllocationRatio, labels),
    ),
    ratios(
      'mesozoo_resource_utilization_ratio',
      'RU: used resources divided by capacity',
      (each, labels) => shares(each.resourceUtilization, labels),
    ),
    ratios(
      'mesozoo_task_scheduling_delay_ratio',
      'TSD: run time divided by the time from submission to end',
      (each, labels) => sample(each.taskSchedulingDelay.ratio, labels),
    ),
    ratios(
      'mesozoo_task_scheduling_delay_seconds',
      'Mean time from submission to start',
      (each, labels) => sample(each.taskSchedulingDelay.secondsMean, labels),
    ),
    ratios(
      'mesozoo_task_success_ratio',
      'TSR: finished tasks divided by the ended tasks that had started',
      (each, labels) => sample(each.taskSuccessRate, labels),
    ),
    {
      name: 'mesozoo_task_events_total',
      kind: 'counter',
      help: 'Submissions, launches and state changes of submitted tasks since this master became the leader',
      samples: Object.entries(metrics.counters).map(([event, value]) => ({
        value,
        labels: { event },
      })),
    },
  ];
}

function volumeFamilies(volumes: readonly VolumeView[]): MetricFamily[] {
  const existing = volumes.filter(({ state }) => state !== 'lost');
  const limited = existing.filter(({ sizeMiB }) => sizeMiB !== UNLIMITED_SIZE);
  const bytes = (field: 'sizeMiB' | 'usedMiB', listed = existing) =>
    listed.flatMap(({ id, name: volume, owner, [field]: mebibytes }) =>
      sample(mebibytes === undefined ? null : Math.round(mebibytes * 2 ** 20), {
        id,
        volume,
        owner,
      }),
    );
  const kind = 'gauge';
  return [
    {
      name: 'mesozoo_volume_size_bytes',
      kind,
      help: 'Size of a volume',
      samples: bytes('sizeMiB', limited),
    },
    {
      name: 'mesozoo_volume_used_bytes',
      kind,
      help: 'Measured usage of a volume',
      samples: bytes('usedMiB'),
    },
    toMetricFamily(
      { name: 'mesozoo_volumes_lost', kind, value: volumes.length - existing.length },
      'Volumes of services that are lost, and whose owners have not accepted that',
    ),
  ];
}

/** Cluster-wide time series have no `role` label, which Prometheus treats as an empty one. */
function roleLabels(role: string): Labels {
  return role === ALL ? {} : { role };
}

/** `of` is optional only in the API's type. The master's own report always has it. */
function shares(of: ResourceShares | Ratios['resourceLentRatio'], labels: Labels) {
  return Object.entries(of ?? {}).flatMap(([resource, value]) =>
    sample(value, { ...labels, resource }),
  );
}

/**
 * Omits the sample if there is no value: a volume has not been measured, or a ratio is 0 ÷ 0, for
 * example the success rate of a window in which no task has ended.
 */
function sample(value: number | null, labels: Labels): readonly MetricSample[] {
  return value === null ? [] : [{ value, labels }];
}
