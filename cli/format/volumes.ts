/** The table of `volume ls`, which `service status` shows too. */
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import type { VolumeView } from '#protocol/cluster/volume-api.ts';
import { formatMove, formatVolumeSize, UNLIMITED_SIZE } from '#protocol/cluster/volume-usage.ts';
import { formatDuration, formatMebibytes } from '#protocol/core/format.ts';
import { sanitize } from './sanitize.ts';
import { formatTable } from './table.ts';

export function formatVolumesTable(volumes: readonly VolumeView[]): string {
  const hasUsers = volumes.some(({ owner }) => owner !== LOCAL_USER);
  const hasApplications = volumes.some(({ application }) => application);
  const hasMoves = volumes.some(formatUnfinishedMove);
  return formatTable<VolumeView>(
    [
      { title: 'NAME', value: ({ name }) => name },
      ...(hasUsers ? [{ title: 'USER', value: ({ owner }: VolumeView) => owner }] : []),
      { title: 'SIZE', value: ({ sizeMiB }) => formatVolumeSize(sizeMiB) },
      { title: 'USED', value: formatUsage },
      { title: 'STATE', value: ({ state }) => state },
      { title: 'AGENT', value: ({ agentId }) => getAgentName(agentId) },
      { title: 'ROLE', value: ({ role }) => role ?? '-' },
      {
        title: 'AGE',
        value: ({ createdAtMs }) => formatDuration(Math.max(0, Date.now() - createdAtMs)),
      },
      { title: 'ID', value: ({ id }) => id },
      ...(hasApplications
        ? [{ title: 'APPLICATION', value: (one: VolumeView) => one.application }]
        : []),
      ...(hasMoves ? [{ title: 'MOVE', value: formatUnfinishedMove }] : []),
    ],
    volumes,
  );
}

export function formatDeletion({ name, state }: VolumeView): string {
  const later = state === 'away' ? '; its files will be deleted when its agent returns' : '';
  return `Deleted ${sanitize(name)}${later}\n`;
}

function formatUnfinishedMove({ move }: VolumeView): string | undefined {
  return move && move.state !== 'succeeded' && move.state !== 'cancelled'
    ? formatMove(move)
    : undefined;
}

function formatUsage({ usedMiB, sizeMiB }: VolumeView): string | undefined {
  if (usedMiB === undefined) return undefined;
  if (sizeMiB === UNLIMITED_SIZE) return formatMebibytes(usedMiB);
  return `${formatMebibytes(usedMiB)} (${Math.floor((100 * usedMiB) / sizeMiB)}%)`;
}
