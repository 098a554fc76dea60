/** How dependencies count toward their limits, for the master and for the check of a job file. */
import { limits } from '../core/limits.ts';

/** Whether tasks with this list of dependencies share it in the master's memory. */
export function isShareable(list: readonly unknown[]): boolean {
  return list.length >= limits.dependenciesShared;
}

/** A repeated list takes memory only in the stored records, which is about a quarter of the whole. */
export function weighRepeated(list: readonly unknown[]): number {
  return isShareable(list) ? Math.ceil(list.length / 4) : list.length;
}
