import { describe, expect, test } from 'vitest';
import { type DiskId, type MemberId, makeBallot, type Slot } from '#protocol/core/ids.ts';
import { type Accept, decodeQuorumMessage, encodeQuorumMessage } from './messages.ts';

const from = 2 as MemberId;
const disk = 'disk-2' as DiskId;
const ballot = makeBallot(7, from);
const other = makeBallot(9, 3 as MemberId);
const slot = (number: number) => number as Slot;
const accept: Accept = {
  type: 'accept',
  from,
  ballot,
  slot: slot(9),
  decidedUpTo: slot(8),
  value: { kind: 'entry', bytes: new Uint8Array([0, 255, 1]) },
};

describe('an accept survives a round trip', () => {
  const address = 'b:1:2;b:3';
  const members = [{ id: from, disk, address }];
  const observers = [{ id: 4 as MemberId, address }, { id: 5 as MemberId }];
  test.each([
    ['members', { members: [{ id: from, disk }] }],
    ['what else it has', { members, observers, wallMs: 7, request: '3-run-1' }],
  ])('with a configuration with %s', (_, configuration) => {
    const message: Accept = { ...accept, value: { kind: 'configuration', configuration } };
    expect(decodeQuorumMessage(encodeQuorumMessage(message))).toStrictEqual(message);
  });

  test('with an entry that is not copied', () => {
    const bytes = encodeQuorumMessage(accept);
    const { value } = decodeQuorumMessage(bytes) as Accept;
    expect(value.kind === 'entry' && value.bytes.buffer).toBe(bytes.buffer);
  });

  test('when other messages are encoded after it', () => {
    const sent = Array.from({ length: 40 }, (_, at) => {
      const bytes = new Uint8Array(at * 1000).fill(at);
      return { ...accept, slot: slot(at + 1), value: { kind: 'entry', bytes } } as const;
    });
    expect(sent.map(encodeQuorumMessage).map(decodeQuorumMessage)).toEqual(sent);
  });
});

describe('decoding throws BAD_REQUEST for', () => {
  const one = { id: 1 as MemberId, disk };
  const configured = (configuration: object) =>
    ({ ...accept, value: { kind: 'configuration', configuration } }) as Accept;
  test.each([
    ['an accept under the ballot of another', { ...accept, ballot: other }],
    ['an accept without a ballot', { ...accept, ballot: 0 as never }],
    ['an accept in slot 0', { ...accept, slot: slot(0) }],
    [
      'a heartbeat of another',
      { type: 'heartbeat', from, ballot: other, round: 1, decidedUpTo: slot(1) },
    ],
    ['a prepare of another', { type: 'prepare', from, ballot: other, after: slot(1) }],
    [
      "a commit under another member's ballot",
      { type: 'commit', from, ballot: other, decidedUpTo: slot(1) },
    ],
    ['an empty disk', { type: 'admissionRequest', from, disk: '' as DiskId }],
    [
      'a disk that is too long',
      { type: 'admissionRequest', from, disk: 'd'.repeat(129) as DiskId },
    ],
    ['a configuration that names a member twice', configured({ members: [one, one] })],
    ['an observer that is a member too', configured({ members: [one], observers: [{ id: 1 }] })],
  ] as const)('%s', (_, message) => {
    const bytes = encodeQuorumMessage(message);
    expect(() => decodeQuorumMessage(bytes)).toThrow(
      expect.objectContaining({ code: 'BAD_REQUEST' }),
    );
  });
});
