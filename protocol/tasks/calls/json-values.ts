/** The inputs, results and progress of calls are JSON. */

import { tryParseJson } from '../../core/codec.ts';
import { limits } from '../../core/limits.ts';

export const JSON_EXPECTED = `expected JSON, nested at most ${limits.callJsonDepth} deep`;

/** MessagePack can also carry bytes, dates and NaN, which JSON would change without a word. */
export function isJsonValue(value: unknown, depthLeft: number = limits.callJsonDepth): boolean {
  if (typeof value === 'number') return Number.isFinite(value);
  if (typeof value !== 'object') return typeof value === 'string' || typeof value === 'boolean';
  if (value === null) return true;
  if (depthLeft === 0) return false;
  if (Array.isArray(value)) return value.every((item) => isJsonValue(item, depthLeft - 1));
  if (Object.getPrototypeOf(value) !== Object.prototype) return false;
  return Object.values(value).every((field) => isJsonValue(field, depthLeft - 1));
}

/** Returns undefined unless the text is such JSON, of at most `bytesMax`. */
export function parseJsonValue(json: string, bytesMax: number): unknown {
  const value = Buffer.byteLength(json) > bytesMax ? undefined : tryParseJson(json);
  return isJsonValue(value) ? value : undefined;
}
