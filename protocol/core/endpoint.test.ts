/** Most checks here are made by the compiler: an unused `@ts-expect-error` fails the type check. */
import { expect, test } from 'vitest';
import { z } from 'zod';
import {
  auditSettings,
  auditTaskId,
  defineEndpoint,
  replyType,
  requestSchemas,
} from './endpoint.ts';

const row = {
  description: 'An example.',
  request: z.strictObject({ name: z.string() }),
  reply: replyType<{ count: number }>(),
  permission: 'user',
  audit: 'none',
  webUi: false,
} as const;

function without<Part extends keyof typeof row>(part: Part): Omit<typeof row, Part> {
  const { [part]: _, ...rest } = row;
  return rest;
}

test('a row with a missing part does not compile', () => {
  expect(defineEndpoint(row)).toBe(row);
  // @ts-expect-error
  defineEndpoint(without('description'));
  // @ts-expect-error
  defineEndpoint(without('request'));
  // @ts-expect-error
  defineEndpoint(without('reply'));
  // @ts-expect-error
  defineEndpoint(without('permission'));
  // @ts-expect-error
  defineEndpoint(without('audit'));
  // @ts-expect-error
  defineEndpoint(without('webUi'));
  // @ts-expect-error The request has no `taskId`.
  defineEndpoint({ ...row, audit: auditTaskId });
});

test('request schemas are keyed by the subject without its first token', () => {
  expect(requestSchemas({ 'task.get': defineEndpoint(row) })).toEqual({ get: row.request });
});

test('an audited setting lists the fields that are set', () => {
  const request = { role: 'lab', force: false, weight: 2, maximum: undefined, groups: ['a'] };
  expect(auditSettings(request)).toEqual({ target: 'role=lab weight=2 groups=["a"]' });
});
