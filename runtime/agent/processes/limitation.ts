/** The limit that a command has run into, in words for its owner. */
import type { Limitation } from '../../../actors/ports/processes.ts';

const MIB = 1024 * 1024;
/** Version 1 tells "no limit" as a number near 2^63. */
const NO_LIMIT_BYTES = 2 ** 60;

/** From the note of its end: `limits_met` in groups.pl. A number that the kernel does not have is 0. */
export function limitationOf(note: string): Limitation | undefined {
  const [, name, limit, peak] = / (memory|processes)=(\d+)(?:,(\d+))?/.exec(note) ?? [];
  if (name === undefined) return undefined;
  if (name === 'memory')
    return {
      reason: 'REASON_CONTAINER_LIMITATION_MEMORY',
      message: ofMemory(Number(limit), Number(peak)),
    };
  return {
    reason: 'REASON_CONTAINER_LIMITATION',
    message:
      limit === '0'
        ? 'Its agent may not have more processes and threads'
        : `Process limit reached: limit ${limit}, with threads. Allow more with --limit-processes`,
  };
}

export function ofMemory(limitBytes: number, peakBytes: number): string {
  const text = (bytes: number) => `${Math.round((bytes / MIB) * 100) / 100} MiB`;
  const peak = peakBytes > 0 ? `, peak ${text(peakBytes)}` : '';
  const wasFarBelow = peakBytes > 0 && peakBytes + MIB < limitBytes * 0.9;
  return limitBytes === 0 || limitBytes > NO_LIMIT_BYTES || wasFarBelow
    ? `Its machine ran out of memory${peak}. Let each task there name what it needs with --mem`
    : `Memory limit exceeded: limit ${text(limitBytes)}${peak}. Ask for more with --mem`;
}
