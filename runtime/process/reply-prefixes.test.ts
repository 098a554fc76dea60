import { expect, test } from 'vitest';
import { rolePermissions, userPermissions } from '#protocol/nats/permissions.ts';
import { isInbox, isReplySubject } from '#protocol/nats/subjects.ts';
import { parseReplyPrefixes } from './reply-prefixes.ts';

const added = parseReplyPrefixes('_INBOX_shop., replies.billing.>,_R_.', 'mz');

test('servers reply, and may publish, under the same prefixes', () => {
  expect(added).toEqual(['_INBOX_shop', 'replies.billing']);
  for (const prefix of ['_INBOX', '_MZ_INBOX', '_R_', ...added]) {
    expect(isReplySubject(`${prefix}.a.b`, added)).toBe(true);
    expect(isReplySubject(`${prefix}x.a.b`, added)).toBe(false);
    for (const role of ['coord', 'master', 'agent'] as const)
      expect(rolePermissions(role, 'mz', added).publish).toContain(`${prefix}.>`);
  }
  expect(isReplySubject('_INBOX_shop.a', undefined)).toBe(false);
});

test('no client can read, forge or stream to the replies of an import', () => {
  const clients = [rolePermissions('client', 'mz', added), userPermissions('mz', 'ada', true)];
  expect(JSON.stringify(clients)).not.toContain('_R_');
  expect(isInbox('_R_.a.b', added)).toBe(false);
});

test.each([
  'mz',
  'mz.agent.',
  '$SRV',
  '$JS.API',
  '_GR_',
  '_MZ_INBOX.master',
  '*',
  '>',
  'a,',
  'a b',
])('the prefix %s is refused', (text) =>
  expect(() => parseReplyPrefixes(text, 'mz')).toThrow(/^MESOZOO_REPLY_PREFIXES: /),
);
