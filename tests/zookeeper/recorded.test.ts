/**
 * Checks that every case has a recording and, if ZooKeeper is installed, that the recordings match
 * it.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { rowGroups } from './cases/all.ts';
import { newerAnswers, olderAnswers } from './recorded.ts';
import { play } from './row.ts';
import {
  isZooKeeperInstalled,
  newerClassPath,
  startZooKeeper,
  type ZooKeeperServer,
} from './support/zookeeper-server.ts';

const recorded = newerClassPath === undefined ? olderAnswers : newerAnswers;
const names = rowGroups.flatMap(({ rows }) => rows.map(({ name }) => name));

describe('the conformance cases', () => {
  it('have unique names, and each has a recording', () => {
    expect(new Set(names).size).toBe(names.length);
    for (const answers of [olderAnswers, newerAnswers])
      expect(Object.keys(answers).sort()).toEqual([...names].sort());
  });
});

if (isZooKeeperInstalled())
  describe.each(rowGroups)('a real ZooKeeper: $group', ({ rows, server = 'permissive' }) => {
    let zookeeper: ZooKeeperServer;
    beforeAll(async () => {
      zookeeper = await startZooKeeper(server);
    });
    afterAll(() => zookeeper.stop());

    it.each(rows)('$name', async (row) => {
      expect(await play(row, zookeeper.address)).toEqual(recorded[row.name]);
    });
  });
