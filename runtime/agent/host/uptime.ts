import type { Uptime } from '../../../actors/agent/model/run-time.ts';
import { readBootId } from '../linux/proc.ts';

const thisBoot = readBootId();

/** `hrtime` is CLOCK_MONOTONIC, which all processes of a host share. */
export function readUptime(): Uptime {
  return { bootId: thisBoot, ms: Number(process.hrtime.bigint() / 1_000_000n) };
}
