/** The columns that a table of agents has only in some clusters. */
import type { AgentView } from '#protocol/cluster/cluster-api.ts';
import { type Column, formatNumber } from './table.ts';

type Row = Pick<AgentView, 'lending'>;
type GpuRow = Partial<Pick<AgentView, 'total' | 'available'>>;

/** Returns the column for a table of agents, or none if no agent has anything to lend. */
export function listLendingColumns(agents: readonly Row[]): Column<Row>[] {
  if (!agents.some(({ lending }) => lending)) return [];
  const value = ({ lending }: Row) =>
    lending &&
    `${formatNumber(lending.lent.cpus, 2)} (${formatNumber(lending.lendableCpus, 2)} lendable)`;
  return [{ title: 'CPUS LENT', align: 'right', value }];
}

export function listGpuColumns(agents: readonly GpuRow[]): Column<GpuRow>[] {
  const value = ({ available, total }: GpuRow) =>
    total?.gpus ? `${available?.gpus ?? 0} of ${total.gpus}` : undefined;
  return agents.some(value) ? [{ title: 'GPUS FREE', align: 'right', value }] : [];
}
