/**
 * Checks that every case has a recording and, if ZooKeeper is installed, that the recordings match
 * it.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { caseGroups } from './cases/all.ts';
import { runCase } from './conformance-case.ts';
import { newerTranscripts, olderTranscripts } from './recorded.ts';
import {
  isZooKeeperInstalled,
  newerClassPath,
  startZooKeeper,
  type ZooKeeperServer,
} from './support/zookeeper-server.ts';

const recorded = newerClassPath === undefined ? olderTranscripts : newerTranscripts;
const names = caseGroups.flatMap(({ cases }) => cases.map(({ name }) => name));

describe('the conformance cases', () => {
  it('have unique names, and each has a recording', () => {
    expect(new Set(names).size).toBe(names.length);
    for (const transcripts of [olderTranscripts, newerTranscripts])
      expect(Object.keys(transcripts).sort()).toEqual([...names].sort());
  });
});

const groupsByProfile = Map.groupBy(caseGroups, ({ server = 'permissive' }) => server);

if (isZooKeeperInstalled())
  describe.each([...groupsByProfile])('a real ZooKeeper with the %s profile', (server, groups) => {
    let zookeeper: ZooKeeperServer;
    beforeAll(async () => {
      zookeeper = await startZooKeeper(server);
    });
    afterAll(() => zookeeper.stop());

    it.each(groups.flatMap(({ cases }) => cases))('$name', async (testCase) => {
      expect(await runCase(testCase, zookeeper.address)).toEqual(recorded[testCase.name]);
    });
  });
