import { expect, test } from 'vitest';
import { ServiceCluster } from '#actors/framework/services/testing/service-cluster.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Context } from '../core/context.ts';
import { NoteSummary } from './file/notes.ts';
import { ProgressReporter } from './progress.ts';

/** Returns the lines of a removal during which the requests for tasks fail with `error`. */
async function reportRemoval(error: Error): Promise<string[]> {
  const world = new ServiceCluster();
  world.deploy({ count: 2 });
  const lines: string[] = [];
  const connection = {
    ports: { clock: { monotonicMs: () => 0 } },
    call: () => Promise.reject(error),
  };
  const context = { connection, report: (line: string) => lines.push(line) };
  const progress = new ProgressReporter(context as unknown as Context);
  progress.update(world.status);
  await progress.reportRemoved('web');
  return lines;
}

test('a note of several services is reported for the first, and summed up for the others', () => {
  const lines: string[] = [];
  const connection = { ports: { clock: { monotonicMs: () => 0 } } };
  const context = { connection, report: (line: string) => lines.push(line) } as unknown as Context;
  const repeated = new NoteSummary();
  for (const name of 'abc')
    new ProgressReporter(context).reportNotes({ name, notes: ['same', 'same'] }, repeated);
  expect(lines).toEqual(['a: note: same']);
  expect(repeated.list()).toEqual([{ names: 'b, c', note: 'same' }]);
});

test('a removal says when it cannot tell how an instance ended', async () => {
  expect(await reportRemoval(new MesozooError('UNAVAILABLE', 'no master answers'))).toEqual([
    'web: warning: cannot tell whether web[0] was killed after its grace period: no master answers',
  ]);
  await expect(reportRemoval(new TypeError('a bug'))).rejects.toThrow('a bug');
});
