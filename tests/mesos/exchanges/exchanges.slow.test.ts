/**
 * Replays the exchanges recorded from Apache Mesos 1.11.0 against the real actors, under the
 * virtual clock.
 */
import { expect, test } from 'vitest';
import { intentionalDifferences, renderDifferencesPage } from './differences/table.ts';
import { getRecordingPath, type Outcome, play, recordingNames } from './play.ts';
import { startVirtualTarget } from './target.ts';

const outcomes = new Map<string, Promise<Outcome>>();

function playOnce(name: string): Promise<Outcome> {
  if (!outcomes.has(name)) outcomes.set(name, play(getRecordingPath(name), startVirtualTarget));
  return outcomes.get(name)!;
}

test.each(recordingNames)('%s has only intentional differences', async (name) => {
  expect((await playOnce(name)).failures).toEqual([]);
});

test('every intentional difference matches a recording', async () => {
  const all = await Promise.all(recordingNames.map(playOnce));
  const used = new Set(
    all.flatMap(({ intentional }) => intentional.map(({ difference }) => difference)),
  );
  expect(intentionalDifferences.filter((purpose) => !used.has(purpose))).toEqual([]);
});

test('the reference page is up to date (regenerate it with --update)', async () => {
  await expect(renderDifferencesPage()).toMatchFileSnapshot(
    '../../../docs/reference/mesos-differences.md',
  );
});
