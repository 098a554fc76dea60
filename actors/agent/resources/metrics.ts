/** The agent's Prometheus metrics. docs/reference/metrics.md lists their names. */
import type { AgentFault } from '#protocol/cluster/cluster-api.ts';
import { inUnits, toQuantities } from '#protocol/resources/quantities.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import { type MetricFamily, type SingleMetric, toMetricFamily } from '../../shared/prometheus.ts';
import type { UsageReport } from './usage-monitor.ts';

export interface AgentMetricsInput {
  readonly agentId: string;
  readonly hostname: string;
  readonly version: string;
  /** The metrics of the process. */
  readonly series: readonly SingleMetric[];
  readonly isRegistered: boolean;
  readonly total: Resources;
  readonly allocated: Resources;
  readonly lent: Resources;
  readonly used: UsageReport;
  readonly fault: AgentFault | undefined;
  /** Counts by state, including ended attempts that are not yet acknowledged. */
  readonly attempts: ReadonlyMap<string, number>;
  readonly unacknowledged: number;
  /** Counts by message type: from a deposed master, or received before registration. */
  readonly messagesRejected: ReadonlyMap<string, number>;
  readonly launchesRejected: number;
}

export function buildAgentMetrics(input: AgentMetricsInput): MetricFamily[] {
  const { agentId: id, hostname, version, used, fault } = input;
  const single = (name: string, kind: SingleMetric['kind'], value: number, help: string) =>
    toMetricFamily({ name, kind, value }, help);
  return [
    {
      name: 'mesozoo_agent_info',
      kind: 'gauge',
      help: 'Always 1; the labels identify the agent',
      samples: [{ value: 1, labels: { id, hostname, version } }],
    },
    single(
      'mesozoo_agent_registered',
      'gauge',
      input.isRegistered ? 1 : 0,
      '1 if the agent is registered with the leading master',
    ),
    ...input.series.map((each) => toMetricFamily(each)),
    amounts('capacity', 'Total resources; mem and disk in MiB', input.total),
    amounts('allocated', 'Resources allocated to ordinary tasks', input.allocated),
    amounts('lent', 'Resources lent to revocable tasks', input.lent),
    {
      name: 'mesozoo_agent_resource_used',
      kind: 'gauge',
      help: 'Resources that tasks actually use',
      samples: [
        { value: used.cpus, labels: { resource: 'cpus' } },
        { value: used.memMiB, labels: { resource: 'mem' } },
      ],
    },
    {
      name: 'mesozoo_agent_fault',
      kind: 'gauge',
      help: '1 while the health check fails (scope host) or GPUs have failed (scope gpus)',
      samples: [
        fault ? { value: 1, labels: { scope: fault.scope, reason: fault.reason } } : { value: 0 },
      ],
    },
    {
      name: 'mesozoo_agent_task_gpu_utilization_ratio',
      kind: 'gauge',
      help: "The mean load of a running task's GPUs",
      samples: listTaskSamples(used, 'gpuLoadPercent', (percent) => percent / 100),
    },
    {
      name: 'mesozoo_agent_task_gpu_memory_bytes',
      kind: 'gauge',
      help: "The memory in use on a running task's GPUs",
      samples: listTaskSamples(used, 'gpuMemMiB', (mebibytes) => mebibytes * 1024 ** 2),
    },
    {
      name: 'mesozoo_agent_attempts',
      kind: 'gauge',
      help: 'Attempts by state; an ended attempt counts until its update is acknowledged',
      samples: counts(input.attempts, 'state'),
    },
    single(
      'mesozoo_agent_updates_unacknowledged',
      'gauge',
      input.unacknowledged,
      'Status updates that no master has acknowledged',
    ),
    single(
      'mesozoo_agent_launches_rejected_total',
      'counter',
      input.launchesRejected,
      'Launches rejected because they did not fit, or the agent had a fault or was shutting down',
    ),
    {
      name: 'mesozoo_agent_master_messages_rejected_total',
      kind: 'counter',
      help: 'Master messages rejected for a stale epoch or before registration',
      samples: counts(input.messagesRejected, 'type'),
    },
  ];
}

function amounts(name: string, help: string, resources: Resources): MetricFamily {
  return {
    name: `mesozoo_agent_resource_${name}`,
    kind: 'gauge',
    help,
    samples: Object.entries(toQuantities(resources)).map(([resource, quantity]) => ({
      value: inUnits(quantity),
      labels: { resource },
    })),
  };
}

function listTaskSamples(
  { attempts }: UsageReport,
  field: 'gpuLoadPercent' | 'gpuMemMiB',
  convert: (value: number) => number,
) {
  return attempts.flatMap(({ attemptId, [field]: value }) => {
    if (value === undefined) return [];
    return {
      value: convert(value),
      labels: { task: attemptId.split('.')[0]!, attempt: attemptId },
    };
  });
}

function counts(of: ReadonlyMap<string, number>, label: string) {
  return [...of].map(([name, value]) => ({ value, labels: { [label]: name } }));
}
