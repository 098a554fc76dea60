import { crc32 } from 'node:zlib';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { formatVersions } from '#protocol/core/formats.ts';
import { type MemberId, makeBallot } from '#protocol/core/ids.ts';
import { scaleRuns } from '#tests/long-form.ts';
import {
  decodeQuorumMessage,
  encodeQuorumMessage,
  quorumMessages,
} from '../paxos/model/messages.ts';
import { decodePeerMessage, encodePeerMessage, peerMessages } from '../peers/peer-messages.ts';
import { encodeFrames } from '../znodes/codec/operation-frames.ts';
import { ByteReader, ByteWriter } from './bytes.ts';
import type { Field, Fields } from './message-table.ts';

const from = 2 as MemberId;
const ballot = makeBallot(2 ** 40, from);
const bytes = Uint8Array.of(0, 255, 1);
const noop = { kind: 'noop' };
const members = [
  { id: from, disk: 'disk-2' },
  { id: 3, disk: 'disk-3', address: 'a:1:2;a:3' },
];

/** Sample values; every field of every message accepts some of them. */
const values: readonly unknown[] = [
  ...[0, -1, 2 ** 45, ballot, true, false, null, 'text', 'ü'.repeat(100), bytes],
  ...[[5, 2], ['0123456789abcdef'], [{ scheme: 'digest', id: 'user:hash' }]],
  encodeFrames([bytes, Uint8Array.of(4)]),
  ...[noop, { kind: 'entry', bytes }, { kind: 'configuration', configuration: { members } }],
  [
    { slot: 5, ballot, value: noop },
    { slot: 7, ballot, value: { kind: 'entry', bytes } },
  ],
  [{ slot: 5, ballot }],
];

const codecs = [
  [quorumMessages, encodeQuorumMessage, decodeQuorumMessage],
  [peerMessages, encodePeerMessage, decodePeerMessage],
] as const;
const rows = codecs.flatMap(([table, encode, decode]) =>
  Object.entries<Fields>(table).map(([type, fields]) => {
    const of = Object.entries(fields).map(([name, field]) => [name, valuesOf(field)] as const);
    const count = Math.max(1, ...of.map(([, found]) => found.length));
    const messages = Array.from({ length: count }, (_, at) => ({
      type,
      from,
      ...Object.fromEntries(of.map(([name, found]) => [name, found[at % found.length]])),
    }));
    const encoded = messages.map((message) => encode(message as never));
    const again = (bytes: Uint8Array) => encode(decode(bytes) as never);
    return { type, messages, encoded, decode: decode as (bytes: Uint8Array) => unknown, again };
  }),
);

/** The sample values that survive a round trip through the field. */
function valuesOf(field: Field<unknown>): unknown[] {
  return values.filter((value) => {
    try {
      const writer = new ByteWriter();
      field.write(writer, value, from);
      expect(field.read(new ByteReader(writer.take()), from)).toEqual(value);
      return true;
    } catch {
      return false;
    }
  });
}

const badRequest = expect.objectContaining({ code: 'BAD_REQUEST' });
const unreadable = expect.objectContaining({
  code: expect.toBeOneOf(['BAD_REQUEST', 'UNSUPPORTED_FORMAT']),
});
const version = formatVersions.coordProtocol;

describe.each(rows)('$type', ({ messages, encoded, decode, again }) => {
  test('survives a round trip', () => {
    expect(encoded.map(decode)).toEqual(messages);
  });

  test('is rejected if truncated or followed by more bytes', () => {
    for (const whole of encoded) {
      for (let length = 0; length < whole.length; length++)
        expect(() => decode(whole.slice(0, length))).toThrow(badRequest);
      expect(() => decode(Uint8Array.of(...whole, 0))).toThrow(badRequest);
    }
  });

  test('is rejected or decoded as another message if bytes are changed', async () => {
    const change = fc.tuple(fc.nat(), fc.integer({ min: 0, max: 255 }));
    const changes = fc.array(change, { minLength: 1, maxLength: 4 });
    const anyChange = fc.property(fc.constantFrom(...encoded), changes, (whole, changed) => {
      const damaged = Uint8Array.from(whole);
      for (const [at, byte] of changed) damaged[at % damaged.length] = byte;
      neverCrashes(damaged);
    });
    await fc.assert(anyChange, { numRuns: scaleRuns(300) });
  });

  test('is rejected or decoded as another message with arbitrary bytes after the header', async () => {
    const head = encoded[0]!.subarray(0, 3);
    const anyRest = fc.property(fc.uint8Array({ maxLength: 100 }), (rest) =>
      neverCrashes(Uint8Array.of(...head, ...rest)),
    );
    await fc.assert(anyRest, { numRuns: scaleRuns(300) });
  });

  function neverCrashes(damaged: Uint8Array): void {
    try {
      again(damaged);
    } catch (error) {
      expect(error).toEqual(damaged[2] === version ? badRequest : unreadable);
    }
  }
});

test('the wire format is that of the released protocol version', async () => {
  const lines = rows.map(({ type, encoded }) => `${type} ${crc32(Buffer.concat(encoded))}\n`);
  await expect(lines.join('')).toMatchFileSnapshot(`protocol-${version}.txt`);
});

test.each(codecs)('a newer protocol is named as such, whatever the type', (_, __, decode) => {
  for (const type of [1, 127, 133, 255])
    expect(() => decode(Uint8Array.of(type, from, formatVersions.coordProtocol + 1))).toThrow(
      /upgrade mesozoo/,
    );
});

test('each field of each message has a sample value', () => {
  for (const { type, messages } of rows)
    for (const [name, value] of Object.entries(messages[0]!))
      expect(value, `${type}.${name}`).not.toBeUndefined();
});

test.each(codecs)(
  'a message with an unknown type or without a sender is rejected',
  (_, __, decode) => {
    for (const bad of [
      [],
      [0],
      ...[0, 127, 255].map((type) => [type, 2, version]),
      [1, 0, version, 1, 1],
      [133, 0, version],
    ])
      expect(() => decode(Uint8Array.from(bad))).toThrow(badRequest);
  },
);
