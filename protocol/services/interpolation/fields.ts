/** The fields of a service in which the agent fills in references. */
import { findScript } from '../../core/shell-script.ts';

export type FieldPath = readonly (string | number)[];
export type TextKind = 'script' | 'text';

const COMMAND_HOLDERS = ['healthCheck', 'readinessCheck', 'imageHealthCheck', 'beforeDeploy'];

/** `service` need not be valid. Returns undefined for a field that takes only variables. */
export function getTextKind(service: unknown, path: FieldPath): TextKind | undefined {
  const [first, second, third] = path;
  if (first === 'env') return 'text';
  if (first === 'files')
    return third === 'data' && getField(service, [first, second!, 'template']) ? 'text' : undefined;
  const holder = COMMAND_HOLDERS.includes(String(first)) ? [first!] : [];
  const [field, position] = path.slice(holder.length);
  if (field === 'command') return 'script';
  const argv = getField(service, [...holder, 'argv']);
  if (field !== 'argv' || !Array.isArray(argv)) return undefined;
  return findScript(argv) === position ? 'script' : 'text';
}

/** Yields every string in a JSON value. */
export function* listStrings(
  value: unknown,
  path: FieldPath = [],
): Generator<{ path: FieldPath; text: string }> {
  if (typeof value === 'string') yield { path, text: value };
  else if (typeof value === 'object' && value !== null)
    for (const [key, inner] of Object.entries(value))
      yield* listStrings(inner, [...path, Array.isArray(value) ? Number(key) : key]);
}

export function getField(root: unknown, path: readonly PropertyKey[]): unknown {
  return path.reduce((value, key) => (value as Record<PropertyKey, unknown> | null)?.[key], root);
}
