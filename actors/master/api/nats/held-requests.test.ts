/** Requests that arrive together are spread over several turns, over NATS and over HTTP. */
import { expect, test } from 'vitest';
import type { Clock } from '#actors/ports/actor.ts';
import { limits } from '#protocol/core/limits.ts';
import { PendingRequestQueue } from '../http/pending-requests.ts';
import { HeldRequests } from './held-requests.ts';

/** Serving a request takes 25 ms. */
function createWorld() {
  let nowMs = 0;
  const delays: number[] = [];
  const outcomes: string[] = [];
  const clock = {
    monotonicMs: () => nowMs,
    after: (delayMs: number) => ({ cancel: () => undefined, at: delays.push(delayMs) }),
  } as unknown as Clock;
  const held = new HeldRequests(clock, () => true);
  const serve = (name: string) => () => {
    nowMs += 25;
    outcomes.push(name);
  };
  const add = (name: string, hasReply = true, bytes = 0) =>
    held.add({
      bytes,
      serve: serve(name),
      fail: () => outcomes.push(`${name} failed`),
      refuse: hasReply ? () => outcomes.push(`${name} refused`) : undefined,
    });
  const wait = (ms: number) => {
    nowMs += ms;
  };
  return { clock, held, add, serve, wait, delays, take: () => outcomes.splice(0) };
}

test('NATS requests are served in order, a few in each turn', () => {
  const { held, add, take, delays } = createWorld();
  for (const name of 'abcde') add(name);
  expect(take()).toEqual(['a', 'b']);
  held.serveSome();
  add('f');
  expect([take(), delays.at(-1)]).toEqual([['c', 'd'], 0]);
  held.serveSome();
  expect([take(), held.isEmpty]).toEqual([['e', 'f'], true]);
});

test('a late or surplus request is refused, unless its sender would not learn of that', () => {
  const { held, add, take, wait } = createWorld();
  for (const name of 'abc') add(name);
  add('d', false);
  wait(limits.requestDeadlineMs + 1);
  held.serveSome();
  expect(take()).toEqual(['a', 'b', 'c refused', 'd']);
  add('e');
  add('f', true, limits.waitingBytes);
  add('g', false, limits.waitingBytes);
  add('h');
  expect(take()).toEqual(['e', 'f refused', 'g']);
});

test('HTTP requests are served in order, a few in each turn', () => {
  const { clock, serve, take, delays } = createWorld();
  const queue = new PendingRequestQueue(clock, () => false);
  for (const name of 'abcde') queue.add({ body: new Uint8Array() } as never, serve(name));
  expect(take()).toEqual(['a', 'b']);
  queue.release();
  expect([take(), delays]).toEqual([['c', 'd'], [0]]);
});
