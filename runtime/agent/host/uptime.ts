import type { Uptime } from '../../../actors/agent/attempts/run-time.ts';
import { bootId } from '../processes/linux/proc.ts';

const thisBoot = bootId();

/** `hrtime` is CLOCK_MONOTONIC, which all processes of a machine share. */
export function uptime(): Uptime {
  return { bootId: thisBoot, ms: Number(process.hrtime.bigint() / 1_000_000n) };
}
