/** Encodes a program's value as JSON, unless the reader would get another value. */

import { limits } from '../../core/limits.ts';

const PATH_STEPS_SHOWN = 8;

interface Mismatch {
  readonly what: string;
  /** Innermost first. */
  readonly steps: string[];
}

/**
 * Returns undefined for undefined, and omits undefined fields. Throws a TypeError, or a RangeError
 * beyond `bytesMax`; their messages call the value `name`.
 */
export function toExactJson(value: unknown, name: string, bytesMax: number): string | undefined {
  if (value === undefined) return undefined;
  const mismatch = findMismatch(value, limits.callJsonDepth);
  if (mismatch !== undefined) {
    const path = mismatch.steps.reverse().slice(0, PATH_STEPS_SHOWN).join('');
    throw new TypeError(
      `${name}${path} is ${mismatch.what}, which JSON cannot carry: use plain objects, arrays, strings, finite numbers, booleans and null`,
    );
  }
  const json = JSON.stringify(value);
  if (json.length * 3 > bytesMax && Buffer.byteLength(json) > bytesMax)
    throw new RangeError(
      `${name} has ${Buffer.byteLength(json)} bytes as JSON, more than ${bytesMax}: store the data elsewhere, and pass its address`,
    );
  return json;
}

function findMismatch(value: unknown, depthLeft: number): Mismatch | undefined {
  const what = describeMismatch(value, depthLeft);
  if (what !== undefined) return { what, steps: [] };
  if (typeof value !== 'object' || value === null) return undefined;
  const isList = Array.isArray(value);
  for (const key of isList ? value.keys() : Object.keys(value)) {
    const item: unknown = (value as Record<string | number, unknown>)[key];
    if (item === undefined && !isList) continue;
    const mismatch = findMismatch(key, 0) ?? findMismatch(item, depthLeft - 1);
    if (mismatch === undefined) continue;
    mismatch.steps.push(isList ? `[${key}]` : `.${key}`);
    return mismatch;
  }
  return undefined;
}

function describeMismatch(value: unknown, depthLeft: number): string | undefined {
  if (value === null || typeof value === 'boolean') return undefined;
  if (typeof value === 'number') return Number.isFinite(value) ? undefined : String(value);
  if (typeof value === 'string')
    return value.isWellFormed() ? undefined : 'a text with half of a surrogate pair';
  if (typeof value !== 'object') return value === undefined ? 'undefined' : `a ${typeof value}`;
  if (depthLeft === 0) return `a cycle, or nested more than ${limits.callJsonDepth} deep`;
  const prototype = Object.getPrototypeOf(value);
  // A test runner may have its own `Object`, so we do not compare the prototype with ours.
  const isPlain = Array.isArray(value) || !prototype || Object.getPrototypeOf(prototype) === null;
  return isPlain ? undefined : `an instance of ${prototype.constructor?.name || 'a class'}`;
}
