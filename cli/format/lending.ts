/** Shows what agents lend to revocable tasks. */
import type { AgentView } from '#protocol/cluster/cluster-api.ts';
import { type Column, formatNumber } from './table.ts';

type Row = Pick<AgentView, 'lending'>;

/** Returns the column for a table of agents, or none if no agent has anything to lend. */
export function listLendingColumns(agents: readonly Row[]): Column<Row>[] {
  if (!agents.some(({ lending }) => lending)) return [];
  const value = ({ lending }: Row) =>
    lending &&
    `${formatNumber(lending.lent.cpus, 2)} (${formatNumber(lending.lendableCpus, 2)} lendable)`;
  return [{ title: 'CPUS LENT', align: 'right', value }];
}
