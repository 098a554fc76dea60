/** How runs are named, and the icon and label of each status. */
import type { RunStatus, RunSummary } from '../../../protocol/workflows/run-views.ts';
import type { Appearance } from '../services/states.ts';

export const runAppearances: Readonly<Record<RunStatus, Appearance>> = {
  active: ['run', 'active'],
  stopped: ['fail', 'stopped'],
  held: ['warn', 'held'],
  done: ['done', 'done'],
  cancelled: ['ended', 'cancelled'],
};

export function hasEnded({ status }: RunSummary): boolean {
  return status === 'done' || status === 'cancelled';
}

/** A run has no id if it is a step, or another user's. */
export function formatRunName({ id, number }: RunSummary): string {
  return id ?? `task ${number}`;
}

export function formatStates(states: readonly string[]): string {
  return states.join(', ') || '–';
}
