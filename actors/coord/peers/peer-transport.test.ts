import { expect, test } from 'vitest';
import type { MemberId } from '#protocol/core/ids.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import type { Transport } from '../../ports/actor.ts';
import { PeerTransport } from './peer-transport.ts';

test("the padding for a stalled member fits into nats-server's default max_payload", () => {
  const maxPayloadBytes = 1024 * 1024;
  const sizes: number[] = [];
  const publish: Transport['publish'] = (_, payload) => void sizes.push(payload.length);
  const bulk = { maxPayloadBytes, publish } as Transport;
  const peers = new PeerTransport({ transport: bulk, bulk }, createSubjects('mz'));
  peers.evictStalledMember(2 as MemberId, 1 as MemberId);
  expect(Math.max(...sizes)).toBeLessThanOrEqual(maxPayloadBytes);
  expect(sizes.reduce((sum, size) => sum + size)).toBeGreaterThan(16 * 1024 * 1024);
});
