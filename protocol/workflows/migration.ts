/**
 * Returns today's name of a state, step or timer in which a run of an earlier version waits. A name
 * that the machine has is never mapped, because new runs wait in it too.
 */
export function migratePoint(
  point: string,
  migrate: Readonly<Record<string, string>>,
  isKnown: (point: string) => boolean,
): string {
  if (isKnown(point)) return point;
  const [longest] = Object.keys(migrate)
    .filter(
      (from) => point.startsWith(from) && /^($|\.| (invoke|after) )/.test(point.slice(from.length)),
    )
    .sort((a, b) => b.length - a.length);
  return longest === undefined ? point : migrate[longest] + point.slice(longest.length);
}
