/**
 * Formats a statechart's state as a path, such as `elected.leading.serving`. Parallel states are
 * separated by commas.
 */
export function statePath(value: unknown): string {
  if (typeof value === 'string') return value;
  if (typeof value !== 'object' || value === null) return '';
  return Object.entries(value as Record<string, unknown>)
    .map(([name, inner]) => {
      const path = statePath(inner);
      return path === '' ? name : `${name}.${path}`;
    })
    .join(',');
}
