import { expect, test } from 'vitest';
import { BundledLink } from './bundled-link.ts';

test('a flush that runs out of time is continued in order, before the events that it has caused', () => {
  const link = new BundledLink(undefined as never);
  const deliver = (message: string) => link.deliver({ type: 'ERROR', error: { message } });
  let seen = '';
  link.onEvent((event) => {
    if (event.type === 'ERROR') seen += event.error.message;
    if (seen === 'a') deliver('d');
  });
  for (const message of 'abc') deliver(message);
  expect([link.flush(() => seen.length === 2), seen]).toEqual([false, 'ab']);
  expect([link.flush(), seen]).toEqual([true, 'abcd']);
});
