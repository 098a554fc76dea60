/** The columns that the tables of agents and hosts share. */
import type { AgentView } from '#protocol/cluster/cluster-api.ts';
import type { HostView } from '#protocol/cluster/host-api.ts';
import { formatMebibytes } from '#protocol/core/format.ts';
import { type Column, formatNumber } from './table.ts';

type Row = Pick<AgentView, 'lending'>;
type ResourceRow = Pick<HostView, 'total' | 'available'>;

/** Returns the column for a table of agents, or none if no agent has anything to lend. */
export function listLendingColumns(agents: readonly Row[]): Column<Row>[] {
  if (!agents.some(({ lending }) => lending)) return [];
  const value = ({ lending }: Row) =>
    lending &&
    `${formatNumber(lending.lent.cpus, 2)} (${formatNumber(lending.lendableCpus, 2)} lendable)`;
  return [{ title: 'CPUS LENT', align: 'right', value }];
}

/** Returns the columns of free and total resources, with GPUs only if there are any. */
export function listResourceColumns(rows: readonly ResourceRow[]): Column<ResourceRow>[] {
  const build = (name: 'cpus' | 'mem' | 'gpus', format: (amount: number) => string) => ({
    title: `${name.toUpperCase()} FREE`,
    align: 'right' as const,
    value: ({ available, total }: ResourceRow) =>
      total?.[name] ? `${format(available?.[name] ?? 0)} of ${format(total[name])}` : undefined,
  });
  return [
    build('cpus', (amount) => formatNumber(amount, 2)),
    build('mem', formatMebibytes),
    ...(rows.some(({ total }) => total?.gpus) ? [build('gpus', String)] : []),
  ];
}
