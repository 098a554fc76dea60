import { expect, test } from 'vitest';
import { toApiError } from './api-error.ts';

test.each([
  ['page.download', '1.4.0+0f09dac4', 'BAD_REQUEST', 'older than this page: reload the page'],
  ['page.quorum', '1.4.0', 'BAD_REQUEST', 'older than this page: reload the page'],
  ['page.download', '1.5.0', 'BAD_REQUEST', 'as sent'],
  ['page.session', '1.4.0', 'TOO_MANY_REQUESTS', 'as sent'],
  ['task.submit', '1.4.0', 'BAD_REQUEST', 'as sent'],
] as const)('%s at a master of %s, refused with %s: %s', (endpoint, version, code, message) => {
  expect(toApiError({ code, message: 'as sent', definite: true }, endpoint, version)).toMatchObject(
    {
      code,
      message: expect.stringContaining(message),
    },
  );
});
