/** Decides which names of time zones users may write. Stored schedules are not checked again. */

/**
 * `Intl` also accepts Java's old aliases, by which `BST` is Bangladesh and `AST` Alaska. These are
 * the three-letter names of the time zone database, without `EST` and `MST`: they have no daylight
 * saving, unlike most places whose time is called so.
 */
const THREE_LETTER_NAMES = /^(UTC|UCT|GMT|CET|EET|MET|WET|HST|PRC|ROC|ROK)$/i;

export function isTimeZone(name: string): boolean {
  if (/^[a-z]{3}$/i.test(name)) return THREE_LETTER_NAMES.test(name);
  try {
    new Intl.DateTimeFormat('en', { timeZone: name });
    return true;
  } catch {
    return false;
  }
}
