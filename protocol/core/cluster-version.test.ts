import { expect, test } from 'vitest';
import {
  assertClusterVersion,
  decodeClusterVersion,
  isFeatureEnabled,
  isOlderMinorRelease,
  LATEST_CLUSTER_VERSION,
  refuseFeature,
} from './cluster-version.ts';

test.each([
  ['1.0.7+f6744b8a', '1.1', true],
  ['1.9', '1.10', true],
  ['1.1.0-dev', '1.1', false],
  ['2.0', '1.10', false],
  ['unknown', '1.1', false],
])('%s is an older minor release than %s: %s', (one, other, expected) => {
  expect(isOlderMinorRelease(one, other)).toBe(expected);
});

test('a feature is refused on the data of release 1.0, with the reason and the remedy', () => {
  const clusterVersion = decodeClusterVersion(new Uint8Array());
  expect(isFeatureEnabled('largeRequests', clusterVersion)).toBe(false);
  expect(isFeatureEnabled('largeRequests', LATEST_CLUSTER_VERSION)).toBe(true);
  expect(refuseFeature('largeRequests', clusterVersion)).toMatchObject({
    code: 'NOT_FINALIZED',
    message: expect.stringMatching(/version 1\.1, because release 1\.0 .*upgrade finalize/),
  });
});

test.each(['1.99', '2.0', '2', 'garbage'])(
  'data of the cluster version %s are refused',
  (found) => {
    expect(() => assertClusterVersion(found, 'the disk')).toThrow('upgrade mesozoo on this host');
  },
);
