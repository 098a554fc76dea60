import { expect, test } from 'vitest';
import { fromMesos } from './mesos-resources.ts';

test('port ranges of one entry may be unordered and may overlap', () => {
  const range = [9, 1, 2, 9].map((port) => ({ begin: port, end: port }));
  const { ports } = fromMesos([{ name: 'ports', type: 'RANGES', ranges: { range } }]);
  expect(ports.join(' ')).toBe('1,2 9,9');
});
