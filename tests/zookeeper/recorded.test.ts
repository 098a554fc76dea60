/** The recorded answers are those of the real ZooKeeper where there is one, and there is one for each row everywhere. */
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

describe('the table', () => {
  it('names every row once, and has an answer recorded for each', () => {
    expect(new Set(names).size).toBe(names.length);
    for (const answers of [olderAnswers, newerAnswers])
      expect(Object.keys(answers).sort()).toEqual([...names].sort());
  });
});

if (isZooKeeperInstalled())
  describe.each(rowGroups)('a real ZooKeeper: $group', ({ rows, server = 'generous' }) => {
    let zookeeper: ZooKeeperServer;
    beforeAll(async () => {
      zookeeper = await startZooKeeper(server);
    });
    afterAll(() => zookeeper.stop());

    it.each(rows)('$name', async (row) => {
      expect(await play(row, zookeeper.address)).toEqual(recorded[row.name]);
    });
  });
