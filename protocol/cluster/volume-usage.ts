/** Describes how full a volume is, in the same words for the overview and for a service's status. */

import { LOCAL_USER } from '../auth/owners.ts';
import { formatList, formatMebibytes } from '../core/format.ts';
import { getAgentName } from '../core/ids.ts';
import type { Problem } from './problems.ts';
import {
  activeMoveStates,
  type MoveState,
  type VolumeMoveView,
  type VolumeView,
} from './volume-api.ts';

/** The `sizeMiB` of a volume without a limit, which allocates none of its agent's disk. */
export const UNLIMITED_SIZE = 0;

const WARNING_RATIO = 0.8;

/** Returns the name by which both the owner and an operator can address the volume. */
export function formatVolumeName({ name, owner }: Pick<VolumeView, 'name' | 'owner'>): string {
  return owner === LOCAL_USER ? name : `${name}@${owner}`;
}

/** Returns a phrase such as "the volumes a, b, c and 2 more". */
export function formatVolumeList(names: readonly string[]): string {
  return `the volume${names.length === 1 ? '' : 's'} ${formatList(names, 3)}`;
}

export function formatVolumeSize(sizeMiB: number): string {
  return sizeMiB === UNLIMITED_SIZE ? 'unlimited' : formatMebibytes(sizeMiB);
}

export function isMoveActive(move: { readonly state: MoveState } | undefined): boolean {
  return activeMoveStates.some((state) => state === move?.state);
}

/** Whether the move has reached the states in which no task may use the volume. */
export function stopsInstances(move: { readonly state: MoveState } | undefined): boolean {
  return move?.state === 'stopping' || move?.state === 'copying';
}

/** Returns, for example, `to n2: copying, 1.5 GiB of 4 GiB`. */
export function formatMove(move: VolumeMoveView): string {
  const { state, toAgentId, copiedBytes = 0, totalBytes, message } = move;
  const format = (bytes: number) => formatMebibytes(Math.ceil(bytes / 1024 ** 2));
  const hasProgress = state === 'copying' && totalBytes !== undefined;
  const progress = hasProgress ? `, ${format(copiedBytes)} of ${format(totalBytes)}` : '';
  return `to ${getAgentName(toAgentId)}: ${state}${progress}${message ? `; ${message}` : ''}`;
}

/** Returns no problem unless the volume is nearly full. */
export function warnIfFilling(volume: VolumeView): Problem[] {
  const { usedMiB = 0, sizeMiB, role, owner } = volume;
  if (sizeMiB === UNLIMITED_SIZE || usedMiB < WARNING_RATIO * sizeMiB) return [];
  const name = formatVolumeName(volume);
  const fullness = usedMiB < sizeMiB ? `${Math.floor((100 * usedMiB) / sizeMiB)} % full` : 'full';
  const remedy = role === undefined ? `, or run "mesozoo volume grow ${name} --size SIZE"` : '';
  return [
    {
      code: 'VOLUME_FILLING',
      severity: 'warning',
      object: `volume/${name}`,
      owner,
      message: `the volume ${name} is ${fullness} (${formatMebibytes(usedMiB)} of ${formatMebibytes(sizeMiB)}), and a task that writes beyond its size is killed`,
      remedy: `remove files${remedy}`,
    },
  ];
}
