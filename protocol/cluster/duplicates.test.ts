import { expect, test } from 'vitest';
import { describeDuplicate } from './duplicates.ts';

test('a refusal has a remedy for an original that has started after its copy', () => {
  expect(describeDuplicate({ name: 'host n1', holder: 'copy', refused: 'n1' }).remedy).toContain(
    'If it is the original, keep its data',
  );
});
