/** JSON that a user gives on the command line: as text, as `@FILE`, or as `-` for stdin. */

import { MesozooError } from '#protocol/core/errors.ts';
import { readInput, toInputLabel } from './bounded-input.ts';
import type { Platform } from './context.ts';

export const JSON_ARGUMENT_HELP = 'JSON, @FILE, or - for stdin';

/** A file may be indented, so the limit of its compact form is checked by the cluster. */
const FILE_BYTES_MAX = 4 * 1024 * 1024;

/** `name` is that of the argument, for messages. Throws BAD_ARGUMENT. */
export async function readJsonArgument(
  platform: Pick<Platform, 'openStdin'>,
  word: string,
  name: string,
): Promise<unknown> {
  const path = word === '-' ? word : /^@(.+)/s.exec(word)?.[1];
  const limit = {
    bytesMax: FILE_BYTES_MAX,
    remedy: 'store the data elsewhere, and pass its address',
  };
  const bytes = path === undefined ? undefined : await readInput(platform, path, limit);
  try {
    const text = bytes ? new TextDecoder('utf-8', { fatal: true }).decode(bytes) : word;
    return JSON.parse(text, rejectRoundedInteger);
  } catch (cause) {
    const label = path === undefined ? name : `${name}: ${toInputLabel(path)}`;
    throw new MesozooError(
      'BAD_ARGUMENT',
      `${label}: expected JSON in UTF-8, such as '{"id": 7}' or '"text"': ${(cause as Error).message}`,
      { cause },
    );
  }
}

/** An id of 64 bits would otherwise arrive as another one. */
function rejectRoundedInteger(
  _key: string,
  value: unknown,
  context?: { source?: string },
): unknown {
  if (typeof value !== 'number') return value;
  const isRounded = /^-?\d+$/.test(context!.source!) && !Number.isSafeInteger(value);
  if (isRounded || !Number.isFinite(value))
    throw new RangeError(`${context!.source} is too large for a number, so put it in quotes`);
  return value;
}
