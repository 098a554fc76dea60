/** The cases that integrations/python/tests/test_limits.py runs against the Python module. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { parseMebibytes } from '../../protocol/core/units.ts';
import { submitRequest } from '../../protocol/tasks/task-request.ts';

const table = new URL('../../integrations/python/tests/limits.json', import.meta.url);
const { sizes, settings } = JSON.parse(readFileSync(table, 'utf8')) as {
  sizes: [text: string, mebibytes: number | null][];
  settings: [fields: object, refusedField: string | null][];
};

test.each(sizes)('the size %j is %j MiB', (text, mebibytes) => {
  expect(parseMebibytes(text) ?? null).toBe(mebibytes);
});

test.each(settings)('of %j, the refused field is %j', (fields, refusedField) => {
  const { error } = submitRequest.safeParse({ name: 'call', command: 'true', ...fields });
  expect(error?.issues[0]?.path.slice(0, 2).join('.') ?? null).toBe(refusedField);
});
