import { expect, it } from 'vitest';
import type { Ballot, MemberId } from '#protocol/core/ids.ts';
import { encodeQuorumMessage } from '../paxos/model/messages.ts';
import { encodeFrames } from '../znodes/codec/operation-frames.ts';
import {
  decodePeerMessage,
  encodePeerMessage,
  type Forward,
  isPeerMessage,
} from './peer-messages.ts';

const from = 3 as MemberId;
const forward: Forward = {
  type: 'forward',
  from,
  stream: '3-run-1',
  ballot: 259 as Ballot,
  after: 4,
  runs: [5, 2],
  operations: encodeFrames([Uint8Array.of(1, 2, 3), Uint8Array.of(4)]),
};

it('peer messages and Paxos messages are distinguished', () => {
  expect(isPeerMessage(encodePeerMessage(forward))).toBe(true);
  const disk = 'disk' as never;
  expect(isPeerMessage(encodeQuorumMessage({ type: 'admissionRequest', from, disk }))).toBe(false);
});

it('the stream name is cached per sender', () => {
  const streams = ['3-run-1', '3-run-2', '3-run-2', '3-run-1', '3-run-10'];
  const read = [3, 4, 3, 4, 3].map((sender, at) =>
    decodePeerMessage(
      encodePeerMessage({ ...forward, from: sender as MemberId, stream: streams[at]! }),
    ),
  );
  expect(read.map((message) => (message as Forward).stream)).toEqual(streams);
});

it.each([
  ['fewer than there are operations', [5, 1]],
  ['more than there are', [5, 3]],
  ['half of a run', [5, 2, 9]],
  ['a run of none', [5, 2, 8, 0]],
  ['runs that do not ascend', [5, 1, 4, 1]],
  ['a place twice', [5, 1, 5, 1]],
  ['a place that is none', [0, 2]],
])('a forward with %s is rejected', (_, runs) => {
  const message = encodePeerMessage({ ...forward, runs });
  expect(() => decodePeerMessage(message)).toThrow('forward');
});
