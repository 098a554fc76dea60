/** Describes, for a task's owner, the limit that its command exceeded. */
import { constants } from 'node:os';
import { getSystemErrorName } from 'node:util';
import type { Limitation } from '#actors/ports/processes.ts';
import { MIB } from '#protocol/core/units.ts';

/** cgroup v1 reports "no limit" as a number near 2^63. */
const NO_LIMIT_BYTES = 2 ** 60;

/**
 * Parses the part of an exit record that `exceeded_limits` in cgroups.pl or `finish_output` in
 * output.pl wrote. A value that the kernel does not provide is 0.
 */
export function parseLimitation(record: string): Limitation | undefined {
  const [, name, limit, peak] = / (memory|processes)=(\d+)(?:,(\d+))?/.exec(record) ?? [];
  if (name === undefined) {
    const errno = / output=(\d+)/.exec(record)?.[1];
    return errno === undefined ? undefined : describeLostOutput(Number(errno));
  }
  if (name === 'memory')
    return {
      reason: 'REASON_CONTAINER_LIMITATION_MEMORY',
      message: formatMemoryLimit(Number(limit), Number(peak)),
      ...(isOfHost(Number(limit), Number(peak)) && {
        isOfHost: true,
        peakMiB: Number(peak) / MIB || undefined,
      }),
    };
  return {
    reason: 'REASON_CONTAINER_LIMITATION',
    message:
      limit === '0'
        ? 'The agent has reached its own limit on processes and threads'
        : `Process limit reached: limit ${limit}, with threads. Allow more with --limit-processes`,
  };
}

export function describeLostOutput(errno: number): Limitation {
  const { ENOSPC, EDQUOT, EFBIG, ECONNRESET } = constants.errno;
  const explain = (cause: string) => `Its output is incomplete: ${cause}`;
  const reason = 'REASON_CONTAINER_LIMITATION_DISK';
  if (errno === ENOSPC || errno === EDQUOT)
    return {
      reason,
      message: explain(
        'the disk or quota was full. Free some space, or write to another disk (-o FILE)',
      ),
    };
  if (errno === EFBIG)
    return {
      reason,
      message: explain('the file reached its size limit. Raise limits.fileSizeMiB'),
    };
  if (errno === ECONNRESET)
    return {
      reason: 'REASON_RESULTS_MISSING',
      message:
        'Its output may be incomplete: the Docker engine was restarted while it ran. Check its files, or run the task again',
    };
  return {
    reason: 'REASON_RESULTS_MISSING',
    message: explain(
      `its file system has failed, or the process that copies it was killed (${getSystemErrorName(-errno)}). Run the task again`,
    ),
  };
}

export function formatMemoryLimit(limitBytes: number, peakBytes: number): string {
  const text = (bytes: number) => `${Math.round((bytes / MIB) * 100) / 100} MiB`;
  const peak = peakBytes > 0 ? `, peak ${text(peakBytes)}` : '';
  return isOfHost(limitBytes, peakBytes)
    ? `The host ran out of memory${peak}. Have each task on it request its memory with --mem`
    : `Memory limit exceeded: limit ${text(limitBytes)}${peak}. Ask for more with --mem`;
}

function isOfHost(limitBytes: number, peakBytes: number): boolean {
  const wasFarBelow = peakBytes > 0 && peakBytes + MIB < limitBytes * 0.9;
  return limitBytes === 0 || limitBytes > NO_LIMIT_BYTES || wasFarBelow;
}
