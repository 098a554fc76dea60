/**
 * Schedule and volume names are scoped by owner: `nightly` is the caller's own, and `nightly@anna`
 * belongs to anna.
 */
import { LOCAL_USER } from './owners.ts';

/**
 * Returns the name as `reader` sees it. Without `reader`, returns the stored form, in which
 * `local`'s names are unqualified.
 */
export function qualifyName(name: string, owner: string, reader: string = LOCAL_USER): string {
  return owner === reader ? name : `${name}@${owner}`;
}

/** The inverse of `qualifyName`. The name itself never contains `@`. */
export function parseQualifiedName(
  text: string,
  reader: string = LOCAL_USER,
): { readonly name: string; readonly owner: string } {
  const at = text.indexOf('@');
  return at < 0
    ? { name: text, owner: reader }
    : { name: text.slice(0, at), owner: text.slice(at + 1) };
}

/** Converts a name as `reader` writes it to its stored form. */
export function toStoredName(text: string, reader: string): string {
  const { name, owner } = parseQualifiedName(text, reader);
  return qualifyName(name, owner);
}
