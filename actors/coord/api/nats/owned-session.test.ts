import { describe, expect, it } from 'vitest';
import type { Transport } from '#actors/ports/actor.ts';
import { decode } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { MemberId, SessionId, SessionIncarnation, Zxid } from '#protocol/core/ids.ts';
import type { OperationDone } from '../../replication/forwarding.ts';
import type { Quorum } from '../quorum.ts';
import { OwnedSession } from './owned-session.ts';
import { PendingRequestTable } from './pending-request.ts';

/**
 * A numbered session with writes up to `number` already applied, and a record of what it submits.
 */
function createSession(number: number) {
  const codes = new Map<string, string | undefined>();
  const transport = {
    maxPayloadBytes: 1024 * 1024,
    publish: (subject: string, payload: Uint8Array) =>
      codes.set(subject, (decode(payload).value.error as { code: string } | undefined)?.code),
  } as unknown as Transport;
  const submitted: { readonly number: number; readonly done: OperationDone }[] = [];
  const confirmed: (() => void)[] = [];
  const quorum = {
    member: 1 as MemberId,
    submit: ({ number }: { number: number }, done: OperationDone) =>
      submitted.push({ number, done }),
    readIndex: (done: () => void) => confirmed.push(done),
  } as unknown as Quorum;
  const session = new OwnedSession(quorum, {
    id: 'a'.repeat(16) as SessionId,
    password: '',
    hasRevokedSecret: () => false,
    token: '',
    incarnation: 1 as SessionIncarnation,
    clientNumbered: true,
    number,
    identities: [],
    events: undefined,
  });
  const open = new PendingRequestTable(transport);
  const begin = (name: string) => {
    const payload = new Uint8Array();
    return open.create({ subject: '', payload, reply: `_INBOX.${name}` }, 'json', 0);
  };
  return {
    session,
    codes,
    submitted,
    write: (number: number, name = `${number}`) => {
      const request = begin(name);
      const operation = { kind: 'delete', path: '/', version: -1 } as const;
      const written = () => request.answer({});
      session.add({ request, write: { operation, number }, onApplied: written }, 0);
      return request;
    },
    linearizableRead: () => {
      const request = begin('read');
      const read = () => {
        request.answer({});
        return true;
      };
      session.add({ request, linearizable: true, read }, 0);
    },
    confirm: () => {
      for (const done of confirmed.splice(0)) done();
    },
    apply: () => {
      for (const { done } of submitted.splice(0)) done({ kind: 'deleted' }, 1 as Zxid);
    },
  };
}

describe('a duplicate that has timed out', () => {
  it.each([
    ['of a write that this owner submitted', 0],
    ['of a write that an earlier owner submitted', 1],
  ])('%s does not affect later writes', (_, number) => {
    const { session, codes, submitted, write, linearizableRead, confirm, apply } =
      createSession(number);
    if (number === 0) {
      write(1);
      apply();
    }
    linearizableRead();
    const repeat = write(1, 'repeat');
    write(2);
    repeat.expire();
    confirm();
    expect(submitted.map((one) => one.number)).toEqual([2]);
    apply();
    write(3);
    expect(submitted.map((one) => one.number)).toEqual([3]);
    apply();
    session.sweep(5000);
    expect([codes.get('_INBOX.2'), codes.get('_INBOX.3')]).toEqual([undefined, undefined]);
    expect(codes.has('_INBOX.3')).toBe(true);
  });

  it('of a write that was never submitted blocks later writes', () => {
    const { codes, submitted, write, linearizableRead, confirm } = createSession(0);
    linearizableRead();
    const first = write(1);
    write(2);
    first.expire();
    confirm();
    expect(submitted).toEqual([]);
    expect(codes.get('_INBOX.2')).toBe('SEQUENCE_GAP');
  });
});

describe('a linearizable read that waits for its read index when the session moves away', () => {
  it('fails immediately, and only once', () => {
    const { session, codes, linearizableRead, confirm } = createSession(0);
    linearizableRead();
    session.end(new MesozooError('SESSION_MOVED'));
    expect([...codes]).toEqual([['_INBOX.read', 'SESSION_MOVED']]);
    confirm();
    expect([...codes]).toEqual([['_INBOX.read', 'SESSION_MOVED']]);
  });
});

describe('a write that is in flight when the session moves away', () => {
  it('is answered when it is applied', () => {
    const { session, codes, write, apply } = createSession(0);
    write(1);
    session.end(new MesozooError('SESSION_MOVED'));
    apply();
    expect([...codes]).toEqual([['_INBOX.1', undefined]]);
  });

  it('fails if watches have missed events, and can be resent', () => {
    const { session, codes, write, apply } = createSession(0);
    write(1);
    session.markEventsMissed();
    session.end(new MesozooError('SESSION_MOVED'));
    apply();
    expect([...codes]).toEqual([['_INBOX.1', 'CONNECTION_LOST']]);
  });
});
