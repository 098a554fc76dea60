/** The terminal statuses of attempts that did not have their chance to finish. */
import type { Revocation } from '#protocol/agents/revocation.ts';
import { fromMesos } from '#protocol/resources/mesos-resources.ts';
import { getImage } from '#protocol/tasks/spec/container-info.ts';
import type { ProcessEnd } from '../../ports/processes.ts';
import type { Attempt } from './attempt.ts';
import type { Status, Verdict } from './status.ts';
import type { AssignedTask } from './task.ts';

function toVerdict(revocation: Revocation, message: string): Verdict {
  return { state: 'TASK_KILLED', reason: 'REASON_CONTAINER_PREEMPTED', revocation, message };
}

export const revoked = {
  evicted: toVerdict('evicted', 'Evicted: an ordinary task needs the resources that it borrowed'),
  besideImage: toVerdict(
    'evicted',
    'Evicted: a container has started, to which this agent cannot make revocable tasks yield',
  ),
  unenforced: toVerdict('evicted', 'Evicted: its agent was restarted, and no longer lends cpus'),
  starved: toVerdict('starved', 'Starved: the owners of its borrowed cpus left it almost no time'),
  outOfMemory: toVerdict(
    'outOfMemory',
    'Evicted: the host ran out of memory, and revocable tasks are killed first',
  ),
};

/** A revocable attempt does not fail because the host's memory has run out. */
export function withHostOom(status: Status, end: ProcessEnd, { info }: AssignedTask): Status {
  const isOfHost = end.kind !== 'vanished' && end.limitation?.isOfHost;
  const hasFailedOfIt = isOfHost && status.reason === 'REASON_CONTAINER_LIMITATION_MEMORY';
  // Docker reports no kill by the host's OOM killer, and removes the counters with the container.
  const isKilledImage =
    status.reason === 'REASON_COMMAND_SIGNALLED' &&
    status.signal === 'SIGKILL' &&
    getImage(info.container) !== undefined;
  return hasFailedOfIt || isKilledImage ? { ...status, ...revoked.outOfMemory } : status;
}

/**
 * Marks an ordinary attempt that failed for memory which others used. The kernel's peak includes
 * the page cache, and may be unknown, so the attempt's samples count too, if it has any.
 */
export function withAllocationCheck(
  status: Status,
  end: ProcessEnd,
  { task, memMiBMax }: Pick<Attempt, 'task' | 'memMiBMax'>,
): Status {
  const limitation = end.kind === 'vanished' ? undefined : end.limitation;
  if (!limitation?.isOfHost || status.reason !== 'REASON_CONTAINER_LIMITATION_MEMORY')
    return status;
  const sampledMiB = memMiBMax === undefined ? undefined : (status.used?.memMiB ?? memMiBMax);
  const peakMiB = Math.min(limitation.peakMiB ?? Infinity, sampledMiB ?? Infinity);
  const isWithin = peakMiB <= fromMesos(task!.info.resources).mem;
  return isWithin ? { ...status, failedWithHost: true } : status;
}
