import { expect, test } from 'vitest';
import { SENDER_HEADER_BYTES } from '#protocol/nats/payload-sizes.ts';
import type { Transport } from '../ports/actor.ts';
import { FragmentAssembler, publishInFragments } from './fragments.ts';

function split(message: Uint8Array): Uint8Array[] {
  const sent: Uint8Array[] = [];
  const publish: Transport['publish'] = (_, payload) => void sent.push(payload);
  publishInFragments({ maxPayloadBytes: 100_000, publish } as Transport, 'subject', message);
  return sent;
}

function assemble(payloads: readonly Uint8Array[]): string[] {
  const assembler = new FragmentAssembler();
  return payloads.flatMap((payload) => assembler.receive(payload)?.toString() ?? []);
}

test('a message that fits is sent as it is', () => {
  const message = Buffer.alloc(100_000 - SENDER_HEADER_BYTES, 'a');
  expect(split(message)[0]).toBe(message);
  expect(new FragmentAssembler().receive(message)).toBe(message);
});

test('fragments may be repeated, reordered and mixed with those of other messages', () => {
  const [one, other] = ['abc'.repeat(50_000), 'xyz'.repeat(50_000)];
  const [first, ...rest] = split(Buffer.from(one));
  const arrived = [...rest, ...rest, ...split(Buffer.from(other)).reverse(), first!];
  expect(assemble(arrived)).toEqual([other, one]);
});

test('a damaged message is dropped', () => {
  const fragments = split(Buffer.alloc(100_001));
  fragments[1]![100] = 1;
  expect(assemble(fragments)).toEqual([]);
});
