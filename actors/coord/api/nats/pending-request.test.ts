import { describe, expect, it } from 'vitest';
import type { Delivery, Transport } from '#actors/ports/actor.ts';
import { decode, type PayloadFormat } from '#protocol/core/codec.ts';
import { PendingRequestTable } from './pending-request.ts';

const published: { readonly subject: string; readonly payload: Uint8Array }[] = [];
const transport = {
  inbox: '_INBOX.test',
  maxPayloadBytes: 8192,
  publish: (subject: string, payload: Uint8Array) => published.push({ subject, payload }),
} as unknown as Transport;
const delivery: Delivery = { subject: 'x', payload: new Uint8Array(), reply: '_INBOX.a.1' };

describe('pending requests', () => {
  it('are counted until they are answered, in any order', () => {
    const open = new PendingRequestTable(transport);
    const [first, second, third, joined] = [1, 2, 3, 4].map(() => {
      const request = open.create(delivery, 'json', 0);
      open.track(request);
      return request;
    });
    expect(open.size).toBe(4);
    second!.answer({});
    second!.answer({});
    joined!.mergeInto(first!);
    expect(open.size).toBe(2);
    open.sweep(1);
    expect(open.size).toBe(2);
    open.sweep(10_000);
    expect(open.size).toBe(0);
    third!.answer({});
    expect(open.size).toBe(0);
  });

  it('that were answered behind a slow one do not count, and do not move its deadline', () => {
    const open = new PendingRequestTable(transport);
    const first = open.create(delivery, 'json', 0);
    open.track(first);
    for (let index = 0; index < 10_000; index++) {
      const request = open.create(delivery, 'json', 1);
      open.track(request);
      request.answer({});
    }
    expect(open.size).toBe(1);
    expect(open.sweep(9_999)).toBe(false);
    expect(open.sweep(10_000)).toBe(true);
    expect(first.isAnswered).toBe(true);
    expect(open.size).toBe(0);
  });
});

describe('a reply that does not fit into a message', () => {
  it.each<[string, boolean, PayloadFormat, string, boolean]>([
    ['a write', true, 'json', 'REPLY_EXPIRED', false],
    ['a write', true, 'msgpack', 'REPLY_EXPIRED', false],
    ['a read', false, 'json', 'PAYLOAD_TOO_LARGE', true],
    ['a read', false, 'msgpack', 'PAYLOAD_TOO_LARGE', true],
  ])('to %s (submitted: %s) in %s becomes %s', (_, isSubmitted, format, code, definite) => {
    published.length = 0;
    const request = new PendingRequestTable(transport).create(delivery, format, 0);
    request.isSubmitted = isSubmitted;
    request.answer({ results: 'x'.repeat(8192) });
    const reply = decode(published[0]!.payload);
    expect(reply.format).toBe(format);
    expect(reply.value.error).toMatchObject({ code, definite });
  });
});
