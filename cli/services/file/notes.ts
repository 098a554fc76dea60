/** Collects the notes of one file, so that their length does not grow with its size. */

import { formatList } from '#protocol/core/format.ts';

const NAMES_SHOWN = 5;

export class NoteSummary {
  private readonly names = new Map<string, Set<string>>();

  has(note: string): boolean {
    return this.names.has(note);
  }

  /** `names` are the services, keys or variables that the note is about. */
  add(note: string, ...names: string[]): void {
    this.names.set(note, new Set([...(this.names.get(note) ?? []), ...names]));
  }

  /** Returns the notes that have names. */
  list(): { note: string; names: string }[] {
    return [...this.names]
      .filter(([, names]) => names.size > 0)
      .map(([note, names]) => ({ note, names: formatList([...names], NAMES_SHOWN) }));
  }
}
