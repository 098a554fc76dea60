/** Converts XState state values to display text and to sets of active paths. */
import type { StateValue } from './inspector-protocol.ts';

/** `elected.leading.serving`; regions of a parallel state are joined with ` | `. */
export function formatStateValue(value: StateValue | undefined): string {
  if (value === undefined) return '';
  return getLeaves(value)
    .map((path) => path.join('.'))
    .join(' | ');
}

/** Every active state below the root, as a path of keys joined with dots; ancestors come before their children. */
export function getActivePaths(value: StateValue | undefined): ReadonlySet<string> {
  const active = new Set<string>();
  if (value === undefined) return active;
  for (const leaf of getLeaves(value))
    for (let depth = 1; depth <= leaf.length; depth += 1)
      active.add(leaf.slice(0, depth).join('.'));
  return active;
}

function getLeaves(value: StateValue): readonly (readonly string[])[] {
  if (typeof value === 'string') return value === '' ? [] : [[value]];
  return Object.entries(value).flatMap(([key, child]) => {
    const below = child === undefined ? [] : getLeaves(child);
    return below.length === 0 ? [[key]] : below.map((path) => [key, ...path]);
  });
}
