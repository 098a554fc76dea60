/** What Prometheus is told by an agent; docs/guides/who-gets-what.md lists the names. */
import { inUnits, quantitiesOf } from '../../../protocol/resources/quantities.ts';
import type { Resources } from '../../../protocol/resources/resources.ts';
import { familyOf, type MetricFamily, type SingleMetric } from '../../shared/prometheus.ts';

export interface AgentFacts {
  readonly agentId: string;
  readonly hostname: string;
  readonly version: string;
  /** Of the process. */
  readonly series: readonly SingleMetric[];
  readonly isRegistered: boolean;
  readonly total: Resources;
  readonly held: Resources;
  readonly used: { readonly cpus: number; readonly memMiB: number };
  /** By state, those that have ended and are not acknowledged too. */
  readonly attempts: ReadonlyMap<string, number>;
  readonly unacknowledged: number;
  /** By kind: of a deposed master, or before it was clear what is still wanted. */
  readonly ordersRefused: ReadonlyMap<string, number>;
  readonly launchesRefused: number;
}

export function agentFamilies(facts: AgentFacts): MetricFamily[] {
  const { agentId: id, hostname, version, used } = facts;
  const single = (name: string, kind: SingleMetric['kind'], value: number, help: string) =>
    familyOf({ name, kind, value }, help);
  return [
    {
      name: 'mesozoo_agent_info',
      kind: 'gauge',
      help: 'Always 1: which agent this is',
      samples: [{ value: 1, labels: { id, hostname, version } }],
    },
    single(
      'mesozoo_agent_registered',
      'gauge',
      facts.isRegistered ? 1 : 0,
      '1 where the leading master has taken it',
    ),
    ...facts.series.map((each) => familyOf(each)),
    amounts('capacity', 'What there is; mem and disk in MiB', facts.total),
    amounts('held', 'What its tasks hold', facts.held),
    {
      name: 'mesozoo_agent_resource_used',
      kind: 'gauge',
      help: 'What its tasks use',
      samples: [
        { value: used.cpus, labels: { resource: 'cpus' } },
        { value: used.memMiB, labels: { resource: 'mem' } },
      ],
    },
    {
      name: 'mesozoo_agent_attempts',
      kind: 'gauge',
      help: 'Attempts by state; one that has ended stays until that is acknowledged',
      samples: counts(facts.attempts, 'state'),
    },
    single(
      'mesozoo_agent_updates_unacknowledged',
      'gauge',
      facts.unacknowledged,
      'Status updates that no master has acknowledged',
    ),
    single(
      'mesozoo_agent_launches_refused_total',
      'counter',
      facts.launchesRefused,
      'Launches that did not fit, or came while it stops',
    ),
    {
      name: 'mesozoo_agent_orders_refused_total',
      kind: 'counter',
      help: 'Orders that were not obeyed: of a deposed master, or too early',
      samples: counts(facts.ordersRefused, 'order'),
    },
  ];
}

function amounts(name: string, help: string, resources: Resources): MetricFamily {
  return {
    name: `mesozoo_agent_resource_${name}`,
    kind: 'gauge',
    help,
    samples: Object.entries(quantitiesOf(resources)).map(([resource, quantity]) => ({
      value: inUnits(quantity),
      labels: { resource },
    })),
  };
}

function counts(of: ReadonlyMap<string, number>, label: string) {
  return [...of].map(([name, value]) => ({ value, labels: { [label]: name } }));
}
