/** Makes the kernel kill tasks before servers when memory runs out. This needs no privilege. */
import { totalmem } from 'node:os';
import type { LaunchSpec } from '#actors/ports/processes.ts';
import { MIB } from '#protocol/core/units.ts';
import { read } from './files.ts';

const ADJUSTMENT_MAX = 1000;
const DISTANCE_FROM_AGENT_MIN = 250;
const agentAdjustment = Math.max(0, Number(read('/proc/self/oom_score_adj')));
/** That of all ordinary tasks while revocable ones run, and the lowest of any task. */
const PROTECTED_OOM_ADJUSTMENT = Math.min(
  ADJUSTMENT_MAX,
  agentAdjustment + DISTANCE_FROM_AGENT_MIN,
);

/** Returns the `oom_score_adj` with which a task starts: its memory limit is protected. */
export function computeOomAdjustment(
  { cgroupLimits, isRevocable }: Pick<LaunchSpec, 'cgroupLimits' | 'isRevocable'>,
  sharedMiB?: number,
): number {
  return toOomAdjustment(isRevocable ? 0 : (cgroupLimits?.memMiBMax ?? 0), sharedMiB);
}

/**
 * The kernel kills the process with the highest sum of `oom_score_adj` and its share, in
 * thousandths, of the memory that has run out (`sharedMiB`). As in Kubernetes, the sum for a process
 * within `protectedMiB` therefore stays below that of any without protection, unless `protectedMiB`
 * is most of that memory.
 */
export function toOomAdjustment(protectedMiB: number, sharedMiB = totalmem() / MIB): number {
  const adjustment = Math.floor(ADJUSTMENT_MAX * (1 - protectedMiB / sharedMiB));
  return Math.max(PROTECTED_OOM_ADJUSTMENT, adjustment);
}
