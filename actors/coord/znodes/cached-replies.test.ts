/** Which sessions have their replies cached for duplicate writes. */
import { expect, test } from 'vitest';
import type { MemberId, SessionIncarnation, Zxid } from '#protocol/core/ids.ts';
import { Session, SessionStore } from './sessions/sessions.ts';
import { create, Driver, testPassword, testSessionId } from './testing/driver.ts';

test('a duplicate gets no cached reply if the session owner numbers the writes', () => {
  const driver = new Driver();
  const session = driver.open(1, { clientNumbered: false });
  session.write(create('/s-', { sequential: true }));
  const again = driver.apply(session.operation(create('/s-', { sequential: true })));
  expect(again).toMatchObject({ repeat: true, result: { error: { code: 'REPLY_EXPIRED' } } });
  expect(driver.state.exists('/s-0000000001')).toBeUndefined();
});

test('a write of such a session leaves no cached reply', () => {
  const session = new Session({
    id: testSessionId(1),
    password: testPassword(1),
    clientNumbered: false,
    isMemberSession: false,
    owner: 1 as MemberId,
    incarnation: 1 as SessionIncarnation,
    timeoutMs: 10_000,
    number: 3,
    attachments: [],
  });
  const sessions = new SessionStore();
  sessions.add(session);
  sessions.recordWrite(session, 4, 9 as Zxid, 0, { kind: 'deleted' });
  expect(sessions.replyBytes).toBe(0);
  expect(session.replies.count).toBe(0);
  expect(session.number).toBe(4);
});
