import { expect, test } from 'vitest';
import { services } from './subjects.ts';

test.each(Object.entries(services))('%s fits into 80 columns of "nats service ls"', (_, text) => {
  expect(text.length).toBeLessThanOrEqual(20);
});
