/** What Prometheus is told by a master; docs/guides/who-gets-what.md lists the names. */

import type { Ratios, ResourceShares } from '../../../protocol/cluster/cluster-api.ts';
import { inUnits } from '../../../protocol/resources/quantities.ts';
import {
  familyOf,
  type MetricFamily,
  type MetricSample,
  type SingleMetric,
} from '../../shared/prometheus.ts';
import type { Report } from './metrics.ts';
import { resourcesOf } from './metrics.ts';
import { ALL, type Kind } from './use.ts';

export interface MasterFacts {
  readonly masterId: string;
  readonly version: string;
  /** Of the process. */
  readonly series: readonly SingleMetric[];
  readonly recordsReadAhead: number;
  /** Only the one that leads knows more. */
  readonly leading: LeaderFacts | undefined;
}

export interface LeaderFacts extends Report {
  readonly agents: Counts;
  readonly frameworks: Counts;
  readonly tasks: Counts;
}
/** By state. */
export type Counts = Readonly<Record<string, number>>;

type Labels = Readonly<Record<string, string>>;

export function masterFamilies({
  masterId,
  version,
  series,
  recordsReadAhead,
  leading,
}: MasterFacts): MetricFamily[] {
  return [
    {
      name: 'mesozoo_master_info',
      kind: 'gauge',
      help: 'Always 1: which master this is',
      samples: [{ value: 1, labels: { id: masterId, version } }],
    },
    familyOf(
      { name: 'mesozoo_master_leading', kind: 'gauge', value: leading === undefined ? 0 : 1 },
      '1 where this master leads: only then it tells of the cluster',
    ),
    familyOf(
      { name: 'mesozoo_master_records_read_ahead', kind: 'gauge', value: recordsReadAhead },
      'Tasks and launches that it has read in order to take over quickly; 0 where it leads',
    ),
    ...series.map((single) => familyOf(single)),
    ...(leading === undefined ? [] : clusterFamilies(leading)),
  ];
}

function clusterFamilies(facts: LeaderFacts): MetricFamily[] {
  const { metrics, use } = facts;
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
  const capacity = resourcesOf('total', use.get(ALL));
  /** Also where it is 0, so that no series comes and goes. */
  const amounts = (name: string, help: string, kind: Kind, resources = Object.keys(capacity)) =>
    gauge(
      name,
      help,
      (kind === 'total' ? [ALL] : [ALL, ...Object.keys(metrics.roles)]).flatMap((role) => {
        const quantities = resourcesOf(kind, use.get(role));
        return resources.map((resource) => ({
          value: inUnits(quantities[resource] ?? 0),
          labels: { ...labelsOf(role), resource },
        }));
      }),
    );
  /** Of all and of each role, at this moment and over both spans. */
  const ratios = (
    name: string,
    help: string,
    samplesOf: (ratios: Ratios, labels: Labels) => readonly MetricSample[],
  ) =>
    gauge(
      name,
      help,
      [[ALL, metrics] as const, ...Object.entries(metrics.roles)].flatMap(([role, of]) =>
        [
          ['now', of] as const,
          ['minute', of.lastMinute] as const,
          ['hour', of.lastHour] as const,
        ].flatMap(([over, each]) => samplesOf(each, { ...labelsOf(role), over })),
      ),
    );
  return [
    counts('mesozoo_agents', 'Agents by state', facts.agents),
    counts('mesozoo_frameworks', 'Frameworks by state', facts.frameworks),
    counts('mesozoo_tasks', 'Task requests by state', facts.tasks),
    amounts(
      'mesozoo_resource_capacity',
      'What reachable agents have; mem and disk in MiB',
      'total',
    ),
    amounts('mesozoo_resource_held', 'What tasks hold', 'held'),
    amounts('mesozoo_resource_offered', 'What is on offer', 'offered'),
    amounts('mesozoo_resource_reserved', 'What is reserved and free', 'reserved'),
    amounts('mesozoo_resource_used', 'What tasks use, as agents measure it', 'used', [
      'cpus',
      'mem',
    ]),
    ratios('mesozoo_resource_allocation_ratio', 'RAR: held by capacity', (each, labels) =>
      shares(each.resourceAllocationRatio, labels),
    ),
    ratios('mesozoo_resource_utilization_ratio', 'RU: used by capacity', (each, labels) =>
      shares(each.resourceUtilization, labels),
    ),
    ratios(
      'mesozoo_task_scheduling_delay_ratio',
      'TSD: run time by time from submission to end',
      (each, labels) => sample(each.taskSchedulingDelay.ratio, labels),
    ),
    ratios(
      'mesozoo_task_scheduling_delay_seconds',
      'Mean time from submission to start',
      (each, labels) => sample(each.taskSchedulingDelay.secondsMean, labels),
    ),
    ratios('mesozoo_task_success_ratio', 'TSR: finished by ended', (each, labels) =>
      sample(each.taskSuccessRate, labels),
    ),
    {
      name: 'mesozoo_task_events_total',
      kind: 'counter',
      help: 'Submissions, launches, and states that task requests came into, since this master leads',
      samples: Object.entries(metrics.counters).map(([event, value]) => ({
        value,
        labels: { event },
      })),
    },
  ];
}

/** To Prometheus a label that is missing is an empty one: that is everything together. */
function labelsOf(role: string): Labels {
  return role === ALL ? {} : { role };
}

function shares(of: ResourceShares | Ratios['resourceUtilization'], labels: Labels) {
  return Object.entries(of).flatMap(([resource, value]) => sample(value, { ...labels, resource }));
}

/** None where there was nothing to divide by. */
function sample(value: number | null, labels: Labels): readonly MetricSample[] {
  return value === null ? [] : [{ value, labels }];
}
