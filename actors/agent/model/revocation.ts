/** The terminal statuses of attempts that did not have their chance to finish. */
import type { Revocation } from '#protocol/agents/revocation.ts';
import { fromMesos } from '#protocol/resources/mesos-resources.ts';
import { getImage } from '#protocol/tasks/spec/container-info.ts';
import type { ProcessEnd } from '../../ports/processes.ts';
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

/** Marks an ordinary attempt that failed for memory which others used. Samples could miss its peak. */
export function withAllocationCheck(
  status: Status,
  end: ProcessEnd,
  { info }: AssignedTask,
): Status {
  const peakMiB = end.kind === 'vanished' ? undefined : end.limitation?.peakMiB;
  const isWithin = peakMiB !== undefined && peakMiB <= fromMesos(info.resources).mem;
  return isWithin && status.reason === 'REASON_CONTAINER_LIMITATION_MEMORY'
    ? { ...status, failedWithHost: true }
    : status;
}
