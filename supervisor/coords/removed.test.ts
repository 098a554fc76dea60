import { mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { DataDirectory } from '../config/data-directory.ts';
import { deleteRemovedCoords, recordCoordRemoval } from './removed.ts';

test('only the directory of a coord that the quorum has removed is deleted, after a week', async () => {
  const data = new DataDirectory(mkdtempSync(join(tmpdir(), 'mesozoo-coords-')));
  onTestFinished(() => rmSync(data.path, { recursive: true }));
  data.openCluster(3);
  for (const coord of [1, 2, 3])
    mkdirSync(data.resolve(`coord-${coord}/state`), { recursive: true });
  for (const coord of [1, 2]) recordCoordRemoval(data, coord);
  // An edit by hand brings coord 1 back, and drops coord 3.
  data.recordCoords({ present: [1], lastNumber: 3 });
  const listAfter = async (days: number) => {
    await deleteRemovedCoords(data, Date.now() + days * 86_400_000);
    return readdirSync(data.path).filter((name) => name.startsWith('coord-'));
  };
  expect(await listAfter(6)).toHaveLength(3);
  expect(await listAfter(8)).toEqual(['coord-1', 'coord-3']);
});
