/** Formats the status lines that the supervisor reports about its cluster. */
import type { ChildExit } from '../children/child.ts';
import { formatPath } from '../core/paths.ts';
import type { Cluster } from './cluster.ts';
import type { ObservedState } from './observer.ts';

/** Returns undefined while the quorum has no leader. */
export function formatCoords(
  { leadingCoord }: ObservedState,
  cluster: Cluster,
): string | undefined {
  const count = cluster.listRunning().filter(({ name }) => name.startsWith('coord')).length;
  return leadingCoord && `${count} running, coord-${leadingCoord.member} is the leader`;
}

/** Returns undefined while no master is the leader. */
export function formatMasters({ leadingMaster }: ObservedState, count: number): string | undefined {
  if (leadingMaster === undefined) return undefined;
  const name = leadingMaster.id.split('-').slice(0, 2).join('-');
  return `${count} running, ${name} is the leader (epoch ${leadingMaster.epoch})`;
}

export function formatAgents({ agents }: ObservedState): string {
  const cpus = agents.reduce((sum, { total }) => sum + total.cpus, 0);
  const memoryGiB = agents.reduce((sum, { total }) => sum + total.mem, 0) / 1024;
  const unenforced = ['mem', 'cpus', 'processes'].filter((name) =>
    agents.some(({ attributes }) => attributes[`limits.${name}`] === 'no'),
  );
  const caveat =
    unenforced.length === 0
      ? ''
      : `; limits not enforced: ${unenforced.join(', ')} (see "mesozoo doctor")`;
  return `${agents.length} registered, ${cpus} cpus, ${memoryGiB.toFixed(1)} GiB of memory${caveat}`;
}

export function formatExit(exit: ChildExit): string {
  const times = exit.exitsInARow > 1 ? ` ${exit.exitsInARow} times in a row` : '';
  const reason = exit.reason === undefined ? '' : ` (${exit.reason})`;
  const next =
    exit.restartInMs === undefined
      ? 'not restarting, because the error is fatal'
      : `restarting in ${exit.restartInMs / 1000} s`;
  return `${exit.name} exited${times}: ${exit.status}${reason}; ${next}; log: ${formatPath(exit.log)}`;
}
