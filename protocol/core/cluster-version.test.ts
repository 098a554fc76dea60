import { expect, test } from 'vitest';
import { assertClusterVersion, assertPeerRelease, isOlderMinorRelease } from './cluster-version.ts';

test.each([
  ['1.0.7+f6744b8a', '1.1', true],
  ['1.9', '1.10', true],
  ['1.1.0-dev', '1.1', false],
  ['2.0', '1.10', false],
  ['unknown', '1.1', false],
])('%s is an older minor release than %s: %s', (one, other, expected) => {
  expect(isOlderMinorRelease(one, other)).toBe(expected);
});

test.each(['1.0.0+f6744b8a', '1.4'])('a peer of release %s is refused', (found) => {
  expect(() => assertPeerRelease(found, 'host b')).toThrow(
    /host b runs.*stop mesozoo on all hosts/,
  );
});

test.each(['1.99', '2.0', '2', 'garbage'])(
  'data of the cluster version %s are refused',
  (found) => {
    expect(() => assertClusterVersion(found, 'the disk')).toThrow('upgrade mesozoo on this host');
  },
);
