/** The graph of `dependsOn`. `getDependencies` returns the direct dependencies of a service. */
type GetDependencies = (name: string) => readonly string[];

/** Returns the direct and indirect dependencies. They include `name` itself only in a cycle. */
export function collectDependencies(name: string, getDependencies: GetDependencies): Set<string> {
  const found = new Set(getDependencies(name));
  for (const one of found) for (const next of getDependencies(one)) found.add(next);
  return found;
}

/** Puts each service after those that it depends on, also indirectly, and otherwise keeps the order. */
export function sortByDependencies(
  names: readonly string[],
  getDependencies: GetDependencies,
): string[] {
  const visited = new Set<string>();
  const sorted: string[] = [];
  const visit = (name: string) => {
    if (visited.has(name)) return;
    visited.add(name);
    getDependencies(name).forEach(visit);
    if (names.includes(name)) sorted.push(name);
  };
  names.forEach(visit);
  return sorted;
}

/** Returns a shortest cycle through `name`, which begins and ends with it, if there is one. */
export function findCycle(name: string, getDependencies: GetDependencies): string[] | undefined {
  const paths = new Map([[name, [name]]]);
  for (const [one, path] of paths)
    for (const next of getDependencies(one)) {
      if (next === name) return [...path, name];
      if (!paths.has(next)) paths.set(next, [...path, next]);
    }
  return undefined;
}
