/** Converts the states of a run to the form in which XState and its tools have them. */

export type StateValue = string | { readonly [child: string]: StateValue };

/** `paths` are the innermost active states, such as `payment.charging`. */
export function toStateValue(paths: readonly string[]): StateValue {
  return nest(paths.filter((path) => path !== '').map((path) => path.split('.')));
}

function nest(paths: readonly (readonly string[])[]): StateValue {
  if (paths.length === 1 && paths[0]!.length === 1) return paths[0]![0]!;
  const byKey = Map.groupBy(paths, (keys) => keys[0]!);
  return Object.fromEntries(
    Array.from(byKey, ([key, below]) => [
      key,
      nest(below.map((keys) => keys.slice(1)).filter((keys) => keys.length > 0)),
    ]),
  );
}
