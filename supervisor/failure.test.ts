import { writeFile } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import { DataDirectory } from './config/data-directory.ts';
import { reportFailure } from './failure.ts';

test('a full disk gets a remedy, a copy is not restarted, and only a bug has a stack', async () => {
  const lines: string[] = [];
  const report = (error: Error) =>
    reportFailure(error, new DataDirectory('/data'), { error: (line) => lines.push(line) });
  expect(await writeFile('/dev/full', 'x').catch(report)).toBe(1);
  expect(report(new MesozooError('DUPLICATE_IDENTITY', 'a copy'))).toBe(65);
  expect(report(new TypeError('a bug'))).toBe(70);
  expect(lines).toEqual([
    expect.stringMatching(/^cannot write to .*ENOSPC.*free some space/),
    'a copy',
    expect.stringContaining('failure.test.ts'),
  ]);
});
