import { expect, test } from 'vitest';
import { getInboxPrefix, originToken } from '../auth/owners.ts';
import { hostWritableInbox, isInbox } from './subjects.ts';

test("our clients' longest inbox is accepted, and a much longer subject is not", () => {
  const own = `${getInboxPrefix(`a${'.'.repeat(63)}`)}.${'0'.repeat(24)}-${originToken('.'.repeat(64))}`;
  expect(isInbox(`${hostWritableInbox(own, 'm'.repeat(63))}.attached.${'0'.repeat(32)}`)).toBe(
    true,
  );
  expect(isInbox(`_INBOX.${'a'.repeat(1024)}`)).toBe(false);
});
