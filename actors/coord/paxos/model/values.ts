/** Loads values that were evicted from memory. */
import { assert } from '#protocol/core/errors.ts';
import type { Value } from './contract.ts';
import type { LogEntry } from './log-view.ts';
import type { Context } from './state.ts';

/** Throws DISK_FAILED, LOG_DAMAGED. */
export function loadValue({ options }: Context, { slot, value }: LogEntry): Value {
  if (value.kind !== 'stored') return value;
  assert(
    options.valuesOnDisk !== undefined,
    `the value of slot ${slot} was evicted, but there is no disk to read it from`,
  );
  return options.valuesOnDisk.read(slot);
}
