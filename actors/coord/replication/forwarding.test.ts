import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Ballot, MemberId, SessionId, SessionIncarnation } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { computeMessageBytesMax, OWN_PAYLOAD_BYTES } from '#protocol/nats/payload-sizes.ts';
import type { Operation } from '#protocol/znodes/operations.ts';
import { scaleRuns } from '#tests/long-form.ts';
import { valueBytes } from '../paxos/model/log-view.ts';
import type { Forward } from '../peers/peer-messages.ts';
import {
  decodePeerMessage,
  encodePeerMessage,
  isPeerMessage,
  type PeerMessage,
} from '../peers/peer-messages.ts';
import { encodeFramedEntry } from '../znodes/codec/entry-codec.ts';
import { encodeFrames } from '../znodes/codec/operation-frames.ts';
import { decodeEntry } from '../znodes/testing/codecs.ts';
import { Outbox } from './forwarding.ts';
import { Inbox } from './inbox.ts';

const one = 1 as MemberId;
const session = '00000000000000aa' as SessionId;
const FIRST = 257 as Ballot;

function add(outbox: Outbox, number: number, bytes = Buffer.from(`${number}`)): number {
  const tag = outbox.takeTag();
  outbox.add({ tag, session, number, bytes, done: () => undefined, lastSequence: 0 });
  return tag;
}

const queued = (inbox: Inbox) => {
  const numbers: number[] = [];
  while (inbox.size > 0)
    for (const bytes of decodeEntry(encodeFramedEntry(0, inbox.shiftBatch())).operations)
      numbers.push(Number(Buffer.from(bytes).toString()));
  return numbers;
};

describe('the stream from a session owner to the leader', () => {
  it('is received in order, each operation once', () => {
    const [outbox, inbox] = [new Outbox(one, 'run', 0), new Inbox()];
    outbox.beginStream(FIRST);
    add(outbox, 1);
    add(outbox, 2);
    const [first] = outbox.takeForwards();
    add(outbox, 3);
    const [second] = outbox.takeForwards();
    for (const forward of [first!, first!, second!, second!, first!])
      expect(inbox.receive(forward)).toBeUndefined();
    expect(queued(inbox)).toEqual([1, 2, 3]);
  });

  it('buffers nothing after a gap: the leader requests one resend, and gets the rest in order', () => {
    const [outbox, inbox] = [new Outbox(one, 'run', 0), new Inbox()];
    outbox.beginStream(FIRST);
    const forwards = [1, 2, 3, 4].map((number) => {
      add(outbox, number);
      return outbox.takeForwards()[0]!;
    });
    expect(inbox.receive(forwards[0]!)).toBeUndefined();
    expect(inbox.receive(forwards[2]!)).toBe(1);
    expect(inbox.receive(forwards[3]!)).toBeUndefined();
    const resend = {
      type: 'resend',
      from: one,
      stream: forwards[0]!.stream,
      receivedUpTo: 1,
    } as const;
    for (const forward of outbox.resend(resend)) inbox.receive(forward);
    expect(queued(inbox)).toEqual([1, 2, 3, 4]);
  });

  it('is probed if its last message was lost', () => {
    const [outbox, inbox] = [new Outbox(one, 'run', 0), new Inbox()];
    outbox.beginStream(FIRST);
    add(outbox, 1);
    const [lost] = outbox.takeForwards();
    const probe = outbox.probe()!;
    expect(probe.operations.count).toBe(0);
    expect(inbox.receive(probe)).toBe(0);
    expect(inbox.receive(outbox.probe()!)).toBe(0);
    const resend = { type: 'resend', from: one, stream: lost!.stream, receivedUpTo: 0 } as const;
    for (const forward of outbox.resend(resend)) inbox.receive(forward);
    expect(inbox.receive(outbox.probe()!)).toBeUndefined();
    expect(queued(inbox)).toEqual([1]);
  });

  it('restarts for each leader, with all operations that were not applied', () => {
    const outbox = new Outbox(one, 'run', 0);
    outbox.beginStream(FIRST);
    const tags = [1, 2, 3].map((number) => add(outbox, number));
    outbox.takeForwards();
    expect(outbox.complete(tags[1]!, session, 2)).toBeDefined();
    expect(outbox.complete(tags[1]!, session, 2)).toBeUndefined();
    expect(outbox.complete(tags[0]!, 'other' as SessionId, 1)).toBeUndefined();
    outbox.beginStream(514 as Ballot);
    const inbox = new Inbox();
    for (const forward of outbox.takeForwards()) {
      expect(forward.ballot).toBe(514);
      inbox.receive(forward);
    }
    expect(queued(inbox)).toEqual([1, 3]);
    expect(
      outbox.resend({ type: 'resend', from: one, stream: 'of before', receivedUpTo: 0 }),
    ).toEqual([]);
  });

  it.each([OWN_PAYLOAD_BYTES, 1024 * 1024, 100_000])(
    'fills its messages for a server whose max_payload is %i bytes',
    (payloadBytesMax) => {
      const outbox = new Outbox(one, 'run', 0, computeMessageBytesMax(payloadBytesMax));
      outbox.beginStream(FIRST);
      const ofLength = (length: number): Omit<Operation, 'tag'> => ({
        session,
        incarnation: 1 as SessionIncarnation,
        number: 1,
        identities: [],
        body: { kind: 'set', path: '/', data: new Uint8Array(length), version: -1 },
      });
      const fits = Math.min(limits.znodeDataBytes, payloadBytesMax * 0.75 - 200);
      outbox.submit(ofLength(fits), () => undefined);
      for (let index = 0; index < 20; index++) outbox.submit(ofLength(9000), () => undefined);
      for (const forward of outbox.takeForwards())
        expect(encodePeerMessage(forward).length).toBeLessThan(payloadBytesMax);
      const tooMuch = () => outbox.submit(ofLength(limits.multiBytes), () => undefined);
      expect(tooMuch).toThrow(expect.objectContaining({ code: 'PAYLOAD_TOO_LARGE' }) as Error);
      expect(outbox.size).toBe(21);
    },
  );

  it('is batched into entries that fit a small max_payload', () => {
    const messageBytesMax = computeMessageBytesMax(256 * 1024);
    const outbox = new Outbox(one, 'run', 0, messageBytesMax);
    const inbox = new Inbox(messageBytesMax);
    outbox.beginStream(FIRST);
    for (let number = 1; number <= 100; number++) add(outbox, number, Buffer.alloc(9000));
    for (const forward of outbox.takeForwards()) inbox.receive(forward);
    let count = 0;
    while (inbox.size > 0) {
      const bytes = encodeFramedEntry(0, inbox.shiftBatch());
      expect(valueBytes({ kind: 'entry', bytes })).toBeLessThanOrEqual(messageBytesMax);
      count += decodeEntry(bytes).operations.length;
    }
    expect(count).toBe(100);
  });

  it('is split into messages within the size limit', () => {
    const outbox = new Outbox(one, 'run', 0);
    outbox.beginStream(FIRST);
    const large = new Uint8Array(limits.quorumMessageBytes * 0.4);
    for (let number = 1; number <= 5; number++) add(outbox, number, Buffer.from(large));
    const forwards = outbox.takeForwards();
    expect(forwards.map(({ operations }) => operations.count)).toEqual([2, 2, 1]);
    for (const forward of forwards)
      expect(encodePeerMessage(forward).length).toBeLessThan(OWN_PAYLOAD_BYTES);
  });

  it('is full at its limit, at the owner and at the leader', () => {
    const outbox = new Outbox(one, 'run', 0);
    outbox.beginStream(FIRST);
    for (let number = 1; number <= limits.operationsWaiting; number++) {
      expect(outbox.isFull()).toBe(false);
      add(outbox, number);
    }
    expect(outbox.isFull()).toBe(true);
    const inbox = new Inbox();
    const forwards = outbox.takeForwards();
    while (!inbox.isFull()) inbox.push(new Uint8Array(1024 * 1024));
    const { size } = inbox;
    expect(inbox.receive(forwards[0]!)).toBeUndefined();
    expect(inbox.size).toBe(size);
    // The dropped operations are requested as soon as there is capacity.
    while (inbox.size > 0) inbox.shiftBatch();
    expect(inbox.receive(forwards[1]!)).toBe(0);
  });

  it('keeps a reserve for the system and operators, and none for the super users of a zoo.cfg', () => {
    const outbox = new Outbox(1 as MemberId, 'run', 0);
    const submit = (id: string) => () => {
      const body = { kind: 'delete', path: '/a', version: -1 } as const;
      const identities = [{ scheme: 'super', id }];
      outbox.submit(
        { session, incarnation: 1 as SessionIncarnation, number: 3, identities, body },
        () => undefined,
      );
    };
    add(outbox, 1, Buffer.allocUnsafe(limits.waitingBytes));
    expect(submit('')).toThrow('already waiting');
    expect(submit('system')).not.toThrow();
    add(outbox, 2, Buffer.allocUnsafe(limits.waitingBytes / 4));
    expect(submit('system')).toThrow('already waiting');
  });

  it('delivers every operation once and in order despite loss, duplication and delay', async () => {
    const event = fc.record({
      add: fc.nat({ max: 3 }),
      deliver: fc.array(fc.nat({ max: 9 }), { maxLength: 4 }),
      settle: fc.boolean(),
      newLeader: fc.nat({ max: 19 }),
    });
    await fc.assert(
      fc.property(fc.array(event, { maxLength: 60 }), (events) => {
        const outbox = new Outbox(one, 'run', 0);
        let ballot = 257;
        outbox.beginStream(ballot as Ballot);
        let inbox = new Inbox();
        let sent: Forward[] = [];
        let number = 0;
        const kept: { tag: number; number: number }[] = [];
        const log: number[] = [];
        const take = (forward: Forward) => {
          if (forward.ballot !== ballot) return;
          const taken = inbox.receive(forward);
          if (taken === undefined) return;
          const { stream } = forward;
          sent.push(...outbox.resend({ type: 'resend', from: one, stream, receivedUpTo: taken }));
        };
        for (const { add: count, deliver, settle, newLeader } of events) {
          for (let more = 0; more < count; more++) {
            number += 1;
            kept.push({ tag: add(outbox, number), number });
          }
          sent.push(...outbox.takeForwards());
          for (const index of deliver) if (sent[index] !== undefined) take(sent[index]);
          sent = sent.slice(-10);
          log.push(...queued(inbox));
          if (settle && kept[0] !== undefined && log.includes(kept[0].number)) {
            const done = kept.shift()!;
            outbox.complete(done.tag, session, done.number);
          }
          if (newLeader === 0) {
            ballot += 256;
            inbox = new Inbox();
            outbox.beginStream(ballot as Ballot);
          }
        }
        for (let round = 0; round < 10; round++) {
          for (const forward of outbox.takeForwards()) take(forward);
          const probe = outbox.probe();
          sent = [];
          if (probe !== undefined) take(probe);
          for (const forward of sent.splice(0)) take(forward);
          log.push(...queued(inbox));
        }
        // As `apply` requires: each number is the next one, or a duplicate.
        let applied = 0;
        for (const next of log) {
          expect(next).toBeLessThanOrEqual(applied + 1);
          applied = Math.max(applied, next);
        }
        expect(applied).toBe(number);
      }),
      { numRuns: scaleRuns(300) },
    );
  });
});

describe('messages between members', () => {
  const messages: PeerMessage[] = [
    {
      type: 'forward',
      from: one,
      stream: '1-run-1',
      ballot: FIRST,
      after: 3,
      runs: [4, 1, 6, 1],
      operations: encodeFrames([Uint8Array.of(97), Uint8Array.of(98)]),
    },
    { type: 'resend', from: one, stream: '1-run-1', receivedUpTo: 3 },
    { type: 'sessionReport', from: one, id: 6, agoMs: 200, sessions: [session] },
    { type: 'sessionReportConfirmed', from: one, id: 6, doubtful: [session] },
    { type: 'readIndex', from: one, id: 7 },
    { type: 'readIndexReply', from: one, id: 7, slot: 9 as never },
    { type: 'snapshotRead', from: one, slot: 5 as never, offset: 0, length: 10 },
    {
      type: 'snapshotPiece',
      from: one,
      slot: 5 as never,
      offset: 0,
      size: 1,
      bytes: Uint8Array.of(120),
    },
    { type: 'probe', from: one },
    { type: 'clusterIdRequest', from: one },
    { type: 'clusterIdReply', from: one, clusterId: 'test' },
  ];

  it.each(messages)('$type survives a round trip', (message) => {
    const bytes = encodePeerMessage(message);
    expect(isPeerMessage(bytes)).toBe(true);
    expect(decodePeerMessage(bytes)).toEqual(message);
  });

  it.each(messages)(
    '$type with any byte changed is rejected or decoded, and never crashes',
    (message) => {
      const bytes = encodePeerMessage(message);
      for (let index = 1; index < bytes.length; index++) {
        for (const value of [0, 0x7f, 0xc0, 0xff]) {
          const corrupted = Uint8Array.from(bytes);
          corrupted[index] = value;
          try {
            decodePeerMessage(corrupted);
          } catch (error) {
            const isVersion = index === 2;
            expect(error).toMatchObject({ code: isVersion ? 'UNSUPPORTED_FORMAT' : 'BAD_REQUEST' });
          }
        }
      }
    },
  );
});
