import { expect, test } from 'vitest';
import type { AttemptId } from '../core/ids.ts';
import { buildLatestAttemptId, findAttempt } from './latest-attempt.ts';

const known = ['fw-1.mjc0aaaa1.1', 'fw-1.mjc0bbbb1.1', 'fw-12.mjc0cccc1.1', 'fw-1-2.mjc0dddd1.1'];

test.each([
  ['the latest of a task, and none of another', buildLatestAttemptId('fw-1'), 'fw-1.mjc0bbbb1.1'],
  ['of a task that is not known, nothing', buildLatestAttemptId('fw'), 'fw.latest'],
  ['any other id is itself', 'fw-1.mjc0aaaa1.1' as AttemptId, 'fw-1.mjc0aaaa1.1'],
])('%s', (_, requested, found) => {
  expect(findAttempt(requested, known)).toBe(found);
  expect(findAttempt(requested, known.toReversed())).toBe(found);
});
