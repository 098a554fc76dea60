/** True under `npm test -- release`. The other commands run a short form of each campaign. */
export const isLong = process.env.MESOZOO_TEST_LONG === '1';

/** Returns how many of a random campaign's `longRuns` this command makes. */
export function scaleRuns(longRuns: number): number {
  return isLong ? longRuns : Math.ceil(longRuns / 4);
}

/** Returns the first of a campaign's similar cases, such as seeds, as many as this command runs. */
export function scaleCases<Case>(longCases: readonly Case[]): readonly Case[] {
  return longCases.slice(0, scaleRuns(longCases.length));
}
