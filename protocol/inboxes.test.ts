import { expect, test } from 'vitest';
import { inboxPrefixOf, originToken } from './auth/owners.ts';
import { inboxFor, isInbox } from './nats/subjects.ts';

test('the longest inbox of our own clients is one, and a much longer subject is none', () => {
  const own = `${inboxPrefixOf(`a${'.'.repeat(63)}`)}.${'0'.repeat(24)}-${originToken('.'.repeat(64))}`;
  expect(isInbox(`${inboxFor(own, 'm'.repeat(63))}.attached.${'0'.repeat(32)}`)).toBe(true);
  expect(isInbox(`_INBOX.${'a'.repeat(1024)}`)).toBe(false);
});
