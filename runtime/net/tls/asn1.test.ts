import { expect, test } from 'vitest';
import { decodeAsn1 } from './asn1.ts';

const GENERALIZED_TIME = 0x18;

test('an invalid time is a RangeError, like any other bad input', () => {
  const bytes = Buffer.from([GENERALIZED_TIME, 4, ...Buffer.from('noon')]);
  expect(() => decodeAsn1(bytes)).toThrow(RangeError);
});
