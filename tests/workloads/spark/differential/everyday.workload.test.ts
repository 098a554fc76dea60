/** The combinations that everyday.system.test.ts leaves out. */
import { test } from 'vitest';
import { SPARK_3, SPARK_4 } from '../distribution.ts';
import { checkEverydayApplication } from './everyday.ts';

test.each([
  [SPARK_3, 'client'],
  [SPARK_3, 'cluster'],
  [SPARK_4, 'client'],
] as const)('an everyday application on Spark %s in %s mode', checkEverydayApplication);
