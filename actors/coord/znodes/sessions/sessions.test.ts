import { describe, expect, test } from 'vitest';
import type { MemberId, SessionId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Operation } from '#protocol/znodes/operations.ts';
import type { Applied } from '../model/contract.ts';
import {
  create,
  Driver,
  multi,
  remove,
  set,
  type TestSession,
  testPassword,
  testSessionId,
  toText,
} from '../testing/driver.ts';

const toErrorCode = ({ result }: Applied): string =>
  result.kind === 'error' ? result.error.code : result.kind;

const openBody = {
  kind: 'openSession',
  password: testPassword(1),
  timeoutMs: 10_000,
  owner: 1 as MemberId,
  clientNumbered: false,
} as const;

/** The state that an operation without effect must leave unchanged. */
function visible(driver: Driver): unknown {
  return {
    root: driver.state.children('/', []),
    nodes: driver.state.nodeCount,
    sessions: [...driver.state.sessions()],
  };
}

describe('opening', () => {
  test('creates a session that its owner can see', () => {
    const driver = new Driver();
    const applied = new OpenerOf(driver).open({});
    expect(applied).toMatchObject({
      session: testSessionId(1),
      incarnation: 0,
      number: 0,
      tag: 77,
      repeat: false,
      result: { kind: 'session', incarnation: 1, timeoutMs: 10_000, number: 0 },
    });
    expect(applied.ended).toBeUndefined();
    expect(driver.state.session(testSessionId(1))).toEqual({
      id: testSessionId(1),
      incarnation: 1,
      owner: 1,
      timeoutMs: 10_000,
      number: 0,
      clientNumbered: false,
      ephemeralCount: 0,
      isMemberSession: false,
    });
  });

  test.each<[string, Partial<typeof openBody> | object]>([
    ['a short password', { password: new Uint8Array(15) }],
    ['a long password', { password: new Uint8Array(17) }],
    ['no timeout', { timeoutMs: 0 }],
    ['an endless timeout', { timeoutMs: 2 ** 40 }],
    ['an owner that can be no member', { owner: 256 as MemberId }],
    ['no owner', { owner: 0 as MemberId }],
  ])('with %s is rejected', (_, changes) => {
    const driver = new Driver();
    expect(toErrorCode(new OpenerOf(driver).open(changes))).toBe('BAD_REQUEST');
    expect([...driver.state.sessions()]).toEqual([]);
  });

  test('twice by the same operation opens it once', () => {
    const driver = new Driver();
    const opener = new OpenerOf(driver);
    const first = opener.open({});
    const second = opener.open({});
    expect(second.repeat).toBe(true);
    expect(second.result).toEqual(first.result);
  });

  test('with an id that is in use is rejected', () => {
    const driver = new Driver();
    const opener = new OpenerOf(driver);
    opener.open({});
    expect(toErrorCode(opener.open({}, 78))).toBe('BAD_REQUEST');
    expect(toErrorCode(opener.open({ password: testPassword(9) }))).toBe('BAD_REQUEST');
  });
});

class OpenerOf {
  private readonly driver: Driver;
  constructor(driver: Driver) {
    this.driver = driver;
  }
  open(changes: object, tag = 77): Applied {
    return this.driver.apply({
      session: testSessionId(1),
      incarnation: 0 as never,
      number: 0,
      tag,
      identities: [],
      body: { ...openBody, ...changes },
    });
  }
}

describe('attaching', () => {
  test('starts a new incarnation and ends the old one', () => {
    const driver = new Driver();
    const session = driver.open();
    const applied = session.attach(3);
    expect(applied.result).toMatchObject({ kind: 'session', incarnation: 2 });
    expect(applied.ended).toEqual({ session: session.id, reason: 'moved', incarnation: 1 });
    expect(driver.state.session(session.id)).toMatchObject({ incarnation: 2, owner: 3 });
  });

  test('needs the password; an unknown session and a wrong password look alike', () => {
    const driver = new Driver();
    const session = driver.open();
    const attach = (id: SessionId, secret: number | Uint8Array) =>
      driver.apply({
        ...session.operation({
          kind: 'attachSession',
          password: typeof secret === 'number' ? testPassword(secret) : secret,
          timeoutMs: 10_000,
          owner: 2 as MemberId,
        }),
        session: id,
      });
    const before = visible(driver);
    const wrong = attach(session.id, 2);
    expect(toErrorCode(wrong)).toBe('SESSION_EXPIRED');
    expect(attach(testSessionId(99), 1).result).toEqual(wrong.result);
    expect(attach(session.id, new Uint8Array(0)).result).toEqual(wrong.result);
    expect(attach(session.id, new Uint8Array(17).fill(1)).result).toEqual(wrong.result);
    expect(visible(driver)).toEqual(before);
  });

  test('twice by the same operation attaches it once', () => {
    const driver = new Driver();
    const session = driver.open();
    const first = session.attach(2, 500);
    const second = session.attach(2, 500);
    expect(second.repeat).toBe(true);
    expect(second.result).toEqual(first.result);
    expect(second.ended).toBeUndefined();
    expect(driver.state.session(session.id)?.incarnation).toBe(2);
  });

  test('again by an old operation does not take the session back', () => {
    const driver = new Driver();
    const session = driver.open();
    session.attach(2, 500);
    session.attach(3, 501);
    const late = session.attach(2, 500);
    expect(toErrorCode(late)).toBe('SESSION_MOVED');
    expect(driver.state.session(session.id)).toMatchObject({ incarnation: 3, owner: 3 });
  });

  test('remembers a limited number of attachments', () => {
    const driver = new Driver();
    const session = driver.open();
    for (let tag = 100; tag < 100 + limits.sessionAttachHistory + 1; tag++) session.attach(2, tag);
    expect(toErrorCode(session.attach(2, 101))).toBe('SESSION_MOVED');
    expect(toErrorCode(session.attach(2, 100))).toBe('session');
  });

  test('restarts the write numbers if the owner assigns them', () => {
    const driver = new Driver();
    const session = driver.open();
    session.write(create('/a'));
    session.write(create('/b'));
    expect(session.attach().result).toMatchObject({ number: 0 });
    expect(session.outcome(create('/c'))).toBe('created');
    expect(driver.state.session(session.id)?.number).toBe(1);
  });

  test('keeps the write numbers and cached replies if the client assigns the numbers', () => {
    const driver = new Driver();
    const session = driver.open(1, { clientNumbered: true });
    session.write(create('/a'));
    const second = session.write(create('/b'));
    expect(session.attach().result).toMatchObject({ number: 2 });
    const again = driver.apply(session.operation(create('/b'), { number: 2 }));
    expect(again).toMatchObject({ repeat: true, result: second.result, zxid: second.zxid });
    expect(session.outcome(create('/c'))).toBe('created');
    expect(driver.state.session(session.id)?.number).toBe(3);
  });
});

describe('closing', () => {
  test.each([
    [false, 'closed'],
    [true, 'expired'],
  ] as const)('(expired: %s) removes the ephemerals in one zxid', (expired, reason) => {
    const driver = new Driver();
    const session = driver.open();
    const other = driver.open(2);
    session.write(create('/p'));
    session.write(create('/p/b', { ephemeral: true }));
    session.write(create('/p/a', { ephemeral: true }));
    other.write(create('/p/other', { ephemeral: true }));
    const before = driver.state.zxid;
    const applied = session.close(expired);
    expect(applied.result).toEqual({ kind: 'closed' });
    expect(applied.ended).toEqual({ session: session.id, reason, incarnation: 1 });
    expect(applied.events.map(({ type, path }) => `${type} ${path}`)).toEqual([
      'deleted /p/a',
      'childrenChanged /p',
      'deleted /p/b',
      'childrenChanged /p',
    ]);
    expect(driver.state.zxid).toBe(before + 1);
    expect(driver.state.exists('/p')).toMatchObject({ pzxid: before + 1, cversion: 5 });
    expect(driver.state.children('/p', []).names).toEqual(['other']);
    expect(driver.state.session(session.id)).toBeUndefined();
  });

  test.each([true, false])('(expired: %s) of an older incarnation has no effect', (expired) => {
    const driver = new Driver();
    const session = driver.open();
    session.write(create('/e', { ephemeral: true }));
    session.attach();
    const before = visible(driver);
    const applied = session.close(expired, 1);
    expect(toErrorCode(applied)).toBe('SESSION_MOVED');
    expect(applied.ended).toBeUndefined();
    expect(visible(driver)).toEqual(before);
  });

  test('of an unknown session is SESSION_EXPIRED', () => {
    const driver = new Driver();
    const session = driver.open();
    session.close();
    expect(toErrorCode(session.close())).toBe('SESSION_EXPIRED');
  });

  test('ends the writes', () => {
    const driver = new Driver();
    const session = driver.open();
    session.close();
    expect(session.outcome(create('/a'))).toBe('SESSION_EXPIRED');
    expect(driver.state.exists('/a')).toBeUndefined();
  });
});

describe('numbers', () => {
  const started = (): { driver: Driver; session: TestSession } => {
    const driver = new Driver();
    const session = driver.open(1, { clientNumbered: true });
    session.write(create('/a', { data: '0' }));
    return { driver, session };
  };

  test.each<[string, { number?: number; incarnation?: number }, string]>([
    ['the next', { number: 2 }, 'stat'],
    ['a gap', { number: 3 }, 'SEQUENCE_GAP'],
    ['a wide gap', { number: 2 ** 40 }, 'SEQUENCE_GAP'],
    ['a repeat', { number: 1 }, 'created'],
    ['no number', { number: 0 }, 'BAD_REQUEST'],
    ['an older incarnation', { number: 2, incarnation: 0 }, 'SESSION_MOVED'],
    ['an incarnation that never was', { number: 2, incarnation: 9 }, 'SESSION_MOVED'],
  ])('%s', (_, changes, expected) => {
    const { driver, session } = started();
    const before = visible(driver);
    const { zxid } = driver.state;
    const applied = driver.apply(session.operation(set('/a', 'x'), changes));
    expect(toErrorCode(applied)).toBe(expected);
    expect(driver.state.zxid).toBe(zxid + 1);
    const written = expected === 'stat';
    expect(toText(driver.state.get('/a', []).data)).toBe(written ? 'x' : '0');
    expect(applied.repeat).toBe(expected === 'created');
    if (!written) {
      expect(visible(driver)).toEqual(before);
      expect(applied.events).toEqual([]);
    }
  });

  test.each<[string, Operation['body']]>([
    ['create', create('/s-', { sequential: true, ephemeral: true, data: 'x' })],
    ['set', set('/a', 'x')],
    ['delete', remove('/a')],
    ['multi', multi(create('/m', { data: 'x' }), set('/a', '1'), remove('/m'))],
    ['a failure', remove('/none')],
    ['a failure with a custom message', create('//')],
    ['a failed multi', multi(create('/m'), remove('/none'), create('/n'))],
  ])('a duplicate %s gets its original reply', (_, body) => {
    const { driver, session } = started();
    const first = session.write(body);
    const { number } = session;
    session.write(create('/later'));
    const again = driver.apply(session.operation(body, { number }));
    expect(again.result).toEqual(first.result);
    expect(again.zxid).toBe(first.zxid);
    expect(again.repeat).toBe(true);
    expect(again.events).toEqual([]);
  });

  test('older than the cached replies yield REPLY_FORGOTTEN', () => {
    const { driver, session } = started();
    for (let count = 0; count < limits.sessionOutstanding; count++) session.write(set('/a', 'x'));
    const repeat = (number: number) => driver.apply(session.operation(set('/a', 'y'), { number }));
    expect(toErrorCode(repeat(1))).toBe('REPLY_EXPIRED');
    expect(repeat(1).repeat).toBe(true);
    expect(toErrorCode(repeat(2))).toBe('stat');
    expect(toErrorCode(repeat(session.number))).toBe('stat');
    expect(toText(driver.state.get('/a', []).data)).toBe('x');
  });

  test('are also consumed by failed writes', () => {
    const { session } = started();
    expect(session.outcome(remove('/none'))).toBe('NO_NODE');
    expect(session.outcome(remove('/none'))).toBe('NO_NODE');
    expect(session.outcome(set('/a', 'x'))).toBe('stat');
  });
});

describe('the session of a member', () => {
  const member = (driver: Driver, number: number, owner: number, tag: number): Applied =>
    driver.apply({
      session: testSessionId(number),
      incarnation: 0 as never,
      number: 0,
      tag,
      identities: [],
      body: { kind: 'memberSession', owner: owner as MemberId },
    });
  const write = (driver: Driver, incarnation: number, number: number, body: Operation['body']) =>
    driver.apply({
      session: testSessionId(5),
      incarnation: incarnation as never,
      number,
      tag: 0,
      identities: [],
      body,
    });

  test('is created, and starts a new incarnation with each new tag', () => {
    const driver = new Driver();
    expect(member(driver, 5, 1, 10).result).toMatchObject({ kind: 'session', incarnation: 1 });
    expect(toErrorCode(write(driver, 1, 1, create('/a')))).toBe('created');
    const again = member(driver, 5, 1, 11);
    expect(again.result).toMatchObject({ kind: 'session', incarnation: 2, number: 0 });
    expect(again.ended).toEqual({ session: testSessionId(5), reason: 'moved', incarnation: 1 });
    expect(toErrorCode(write(driver, 1, 2, create('/b')))).toBe('SESSION_MOVED');
    expect(toErrorCode(write(driver, 2, 1, create('/b')))).toBe('created');
    expect(driver.state.session(testSessionId(5))).toMatchObject({
      isMemberSession: true,
      owner: 1,
    });
  });

  test('is created once by a duplicated operation', () => {
    const driver = new Driver();
    member(driver, 5, 1, 10);
    expect(member(driver, 5, 1, 10)).toMatchObject({ repeat: true });
    expect(driver.state.session(testSessionId(5))?.incarnation).toBe(1);
  });

  test('owns no ephemerals', () => {
    const driver = new Driver();
    member(driver, 5, 1, 10);
    expect(toErrorCode(write(driver, 1, 1, create('/e', { ephemeral: true })))).toBe('BAD_REQUEST');
    expect(driver.state.exists('/e')).toBeUndefined();
  });

  test('cannot be closed, attached, opened, or taken by another member', () => {
    const driver = new Driver();
    const client = driver.open(4);
    member(driver, 5, 1, 10);
    const session = driver.open(5);
    expect(session.incarnation).toBe(0);
    expect(toErrorCode(session.attach())).toBe('SESSION_EXPIRED');
    // It has no password, and the empty one does not open it either.
    const attach = { kind: 'attachSession', password: new Uint8Array(0) } as const;
    const owner = 2 as MemberId;
    expect(toErrorCode(session.begin({ ...attach, timeoutMs: 10_000, owner }))).toBe(
      'SESSION_EXPIRED',
    );
    expect(toErrorCode(session.close(true, 1))).toBe('BAD_REQUEST');
    expect(toErrorCode(member(driver, 5, 2, 11))).toBe('BAD_REQUEST');
    expect(toErrorCode(member(driver, 4, 1, 12))).toBe('BAD_REQUEST');
    expect(toErrorCode(member(driver, 6, 0, 12))).toBe('BAD_REQUEST');
    expect(driver.state.session(client.id)?.isMemberSession).toBe(false);
    expect(driver.state.session(testSessionId(5))).toMatchObject({ incarnation: 1, owner: 1 });
  });
});
