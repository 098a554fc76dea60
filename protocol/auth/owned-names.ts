/** Every owner has names of his own for schedules and volumes: `nightly` is the caller's, `nightly@anna` is anna's. */
import { LOCAL_USER } from './owners.ts';

/** As `reader` calls it. Without one: as it is kept, so that what `local` has made before there were owners keeps its place. */
export function ownedName(name: string, owner: string, reader: string = LOCAL_USER): string {
  return owner === reader ? name : `${name}@${owner}`;
}

/** The way back. No name has an `@` of its own. */
export function readOwnedName(
  text: string,
  reader: string = LOCAL_USER,
): { readonly name: string; readonly owner: string } {
  const at = text.indexOf('@');
  return at < 0
    ? { name: text, owner: reader }
    : { name: text.slice(0, at), owner: text.slice(at + 1) };
}

/** How what `reader` calls so is kept. */
export function keptName(text: string, reader: string): string {
  const { name, owner } = readOwnedName(text, reader);
  return ownedName(name, owner);
}
