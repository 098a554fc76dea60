/** Makes the kernel kill tasks before servers when memory runs out. This needs no privilege. */
import { totalmem } from 'node:os';
import type { LaunchSpec } from '#actors/ports/processes.ts';
import { read } from './files.ts';

const MIB = 1024 * 1024;
const ADJUSTMENT_MAX = 1000;
const DISTANCE_FROM_AGENT_MIN = 250;
const agentAdjustment = Math.max(0, Number(read('/proc/self/oom_score_adj')));
/** That of all ordinary tasks while revocable ones run, and the lowest of any task. */
export const PROTECTED_OOM_ADJUSTMENT = Math.min(
  ADJUSTMENT_MAX,
  agentAdjustment + DISTANCE_FROM_AGENT_MIN,
);

/**
 * Returns the task's `oom_score_adj`. The kernel kills the process with the highest sum of this
 * value and its share, in thousandths, of the memory that has run out (`sharedMiB`). As in
 * Kubernetes, the sum for a task with a limit therefore stays below that of any task without one,
 * unless the limit is most of that memory.
 */
export function computeOomAdjustment(
  { cgroupLimits, isRevocable }: Pick<LaunchSpec, 'cgroupLimits' | 'isRevocable'>,
  sharedMiB = totalmem() / MIB,
): number {
  if (isRevocable) return ADJUSTMENT_MAX;
  const share = (cgroupLimits?.memMiBMax ?? 0) / sharedMiB;
  return Math.max(PROTECTED_OOM_ADJUSTMENT, Math.floor(ADJUSTMENT_MAX * (1 - share)));
}
