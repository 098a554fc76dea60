import { MesozooError } from '#protocol/core/errors.ts';
import { toExactJson } from '#protocol/tasks/calls/exact-json.ts';

/** Returns the JSON of a value that a user has passed. Throws BAD_ARGUMENT or PAYLOAD_TOO_LARGE. */
export function encodeArgument(value: unknown, name: string, bytesMax: number): string | undefined {
  try {
    return toExactJson(value, name, bytesMax);
  } catch (cause) {
    const code = cause instanceof RangeError ? 'PAYLOAD_TOO_LARGE' : 'BAD_ARGUMENT';
    throw new MesozooError(code, (cause as Error).message, { cause });
  }
}
