/** The short form of the time-lapse drill. */
import { test } from 'vitest';
import { runTimeLapse } from './time-lapse.ts';

test('a cluster can be left alone for some weeks', { timeout: 1_200_000 }, () =>
  runTimeLapse(1, {
    days: 20,
    groups: [['failing-schedule', 'missing-backup-directory', 'filling-disk', 'skewed-clock']],
  }),
);
