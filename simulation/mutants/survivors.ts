/**
 * The known survivors are the mutants that a search may miss. Any other is lost only after a fixed
 * number of seeds, so a slow machine needs longer for the same verdict
 * (docs/design/simulation.md#mutants).
 */
import { readFileSync, writeFileSync } from 'node:fs';
import type { SearchOptions, SearchResult } from './search.ts';

const FILE = new URL('./survivors.txt', import.meta.url);
/** Two searches must find a mutant within this many seeds together. One find may be luck. */
const RELIABLE_SEEDS_MAX = 100;
/** The chance that a mutant passes as reliable, and a later run loses it, is at most 1 in 800. */
export const LOST_AFTER_SEEDS = 15 * RELIABLE_SEEDS_MAX;
/** Beyond all seeds of the first search. */
const SECOND_SEARCH_OFFSET = 1e9;

type Search = (options: SearchOptions) => Promise<SearchResult>;

export function readSurvivors(): Set<string> {
  return new Set(readFileSync(FILE, 'utf8').match(/\S+/g));
}

export function writeSurvivors(names: ReadonlySet<string>): void {
  const lines = Array.from(names, (name) => `${name}\n`);
  writeFileSync(FILE, lines.sort().join(''));
}

/** `first` is the result of a search with these options. */
export async function isReliablyFound(
  search: Search,
  options: SearchOptions,
  first: SearchResult,
): Promise<boolean> {
  if (first.found === undefined) return false;
  const from = options.from + SECOND_SEARCH_OFFSET;
  const second = await search({ ...options, from, seedsMax: RELIABLE_SEEDS_MAX - first.seeds });
  return second.found !== undefined;
}

export async function isLost(
  search: Search,
  options: SearchOptions,
  first: SearchResult,
): Promise<boolean> {
  if (first.found !== undefined) return false;
  const from = options.from + SECOND_SEARCH_OFFSET;
  const second = await search({ from, budgetCpuSeconds: Infinity, seedsMax: LOST_AFTER_SEEDS });
  return second.found === undefined;
}
