/**
 * Rejects the key `__proto__` in requests. JavaScript objects treat it specially: zod would drop it
 * from a map such as `env`, and msgpackr renames it to `__proto_`.
 */
import type { Decoded } from './codec.ts';
import { MesozooError } from './errors.ts';
import { findStrings } from './msgpack-strings.ts';

const RESERVED_KEY = '__proto__';
const RENAMED_KEY = '__proto_';

/** `payload` is the request before decoding. Throws BAD_REQUEST, naming the key's path. */
export function rejectReservedKeys({ format, value }: Decoded, payload: Uint8Array): void {
  const path = findKey(value, format === 'json' ? RESERVED_KEY : RENAMED_KEY);
  if (path === undefined) return;
  const isReserved = (bytes: Uint8Array) => Buffer.from(bytes).toString() === RESERVED_KEY;
  if (format === 'msgpack' && !findStrings(payload).some(isReserved)) return;
  throw new MesozooError(
    'BAD_REQUEST',
    `the key "${path.slice(0, 200)}${RESERVED_KEY}" is not valid: this name is reserved; remove or rename it`,
  );
}

/** Returns the path of the first map that has the key, with a dot after each name. */
function findKey(value: unknown, key: string): string | undefined {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return undefined;
  if (Object.hasOwn(value, key)) return '';
  for (const name of Object.keys(value)) {
    const below = findKey((value as Record<string, unknown>)[name], key);
    if (below !== undefined) return `${name}.${below}`;
  }
  return undefined;
}
