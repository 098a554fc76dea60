/** The short form of the comparison with Spark's other managers. */
import { test } from 'vitest';
import { SPARK_4 } from '../distribution.ts';
import { checkEverydayApplication } from './everyday.ts';

test('a script without stop() gets its files, cores and log links, exits, and leaves nothing', async () => {
  await checkEverydayApplication(SPARK_4, 'cluster');
}, 600_000);
