/** Reads what a call has printed. Its record has the end of it, so no agent is asked. */

import { MesozooError } from '#protocol/core/errors.ts';
import type { OutputName } from '#protocol/tasks/spec/process-settings.ts';
import type { Task } from '../model/task.ts';

interface Range {
  readonly stream: OutputName;
  readonly offset: number;
  readonly length: number;
  readonly attempt?: number | undefined;
}

/** The returned offset exceeds the requested one if the beginning was dropped. Throws NO_OUTPUT. */
export function readCallOutput(
  { id, attempts, outputs = [] }: Task,
  { stream, offset: from, length, attempt = attempts }: Range,
): { readonly data: Uint8Array; readonly offset: number; readonly size: number } {
  const output = outputs.find((one) => one.attempt === attempt);
  if (output === undefined && attempt < (outputs[0]?.attempt ?? 0))
    throw new MesozooError(
      'NO_OUTPUT',
      `the output of attempt ${attempt} of call ${id} is not kept: see that of its worker`,
    );
  const printed = stream === 'report' ? undefined : output?.[stream];
  const tail = Buffer.from(printed?.tail ?? '');
  const size = Math.max(printed?.bytes ?? 0, tail.length);
  const dropped = size - tail.length;
  const offset = Math.max(from, dropped);
  return { data: tail.subarray(offset - dropped, offset - dropped + length), offset, size };
}
