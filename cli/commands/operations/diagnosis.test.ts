import { expect, test } from 'vitest';
import { LATEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { version } from '#runtime/process/version.ts';
import { type ClusterReport, checkCluster } from './diagnosis.ts';

test('doctor reports failures, other versions and failing logs', () => {
  const report = {
    health: {
      status: 'unavailable',
      problems: [
        { status: 'unavailable', message: 'no quorum', remedy: '' },
        { status: 'degraded', message: 'full', remedy: '', mutedUntilMs: 1 },
      ],
    },
    masters: [{ version }],
    coords: [{ version: '0.0.1' }],
    processes: [
      { process: 'coord-1', droppedLines: 0 },
      { process: 'agent-1', droppedLines: 3, writeError: 'ENOSPC' },
    ],
  } as unknown as ClusterReport;
  expect(Array.from(checkCluster(report), ({ level, text }) => `${level} ${text}`)).toEqual([
    'error no quorum',
    'warning muted: full',
    expect.stringMatching(/^warning .* processes run 0\.0\.1:/),
    expect.stringMatching(/^error agent-1 cannot write its log \(ENOSPC; lines dropped: 3/),
  ]);
});

test('doctor names the hosts on which a task can open the GPUs of others', () => {
  const agent = (hostname: string, gpus: number, restricts: string) => ({
    hostname,
    version,
    total: { gpus },
    attributes: { 'limits.devices': restricts },
  });
  const report = {
    health: { status: 'degraded', problems: [] },
    masters: [],
    coords: [],
    processes: [],
    state: { agents: [agent('a', 2, 'no'), agent('b', 2, 'yes'), agent('c', 0, 'no')] },
  } as unknown as ClusterReport;
  expect(Array.from(checkCluster(report), ({ text }) => text)).toEqual([
    expect.stringContaining('the GPUs of other tasks on a:'),
  ]);
});

test('doctor reports an upgrade that is not finalized', () => {
  const check = (clusterVersion: string) => {
    const health = { status: 'healthy', problems: [] };
    const state = { clusterVersion, agents: [] };
    const report = { health, state, masters: [{ version }], coords: [], processes: [] };
    return Array.from(checkCluster(report as unknown as ClusterReport), ({ text }) => text);
  };
  expect(check('1.0')).toEqual(['healthy', expect.stringContaining('mesozoo upgrade finalize')]);
  expect(check(LATEST_CLUSTER_VERSION)).toEqual(['healthy']);
});
