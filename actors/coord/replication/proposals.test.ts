import { describe, expect, it } from 'vitest';
import type { Clock } from '../../ports/actor.ts';
import { ByteReader } from '../codec/bytes.ts';
import { defaultBounds, defaultTiming } from '../options.ts';
import type { Value } from '../paxos/contract.ts';
import { readEntryHead } from '../znodes/codec/entry-codec.ts';
import { Inbox } from './forwarding.ts';
import { Proposals } from './proposals.ts';

/** Each step is a turn, and gives the operations in each slot that it has led to. */
function leader() {
  const inbox = new Inbox();
  const timers = new Map<() => void, number>();
  const proposed: number[] = [];
  let underWay = 0;
  const clock: Clock = {
    monotonicMs: () => 0,
    wallMs: () => 0,
    after(delayMs, handler) {
      timers.set(handler, delayMs);
      return { cancel: () => void timers.delete(handler) };
    },
  };
  const paxos = {
    room: () => defaultBounds.slotsInFlight - underWay,
    propose(value: Value) {
      if (value.kind !== 'entry') return false;
      proposed.push(readEntryHead(new ByteReader(value.bytes)).count);
      underWay += 1;
      return true;
    },
  };
  const [bounds, timing] = [defaultBounds, defaultTiming];
  const proposals = new Proposals({ paxos, inbox, clock, bounds, timing });
  const turn = () => {
    proposals.propose();
    return proposed.splice(0);
  };
  const steps = {
    proposals,
    timers,
    come(count: number, bytes = 10) {
      for (let index = 0; index < count; index++) inbox.push(new Uint8Array(bytes));
      return turn();
    },
    decide(slots = underWay) {
      underWay -= slots;
      return turn();
    },
    timePasses() {
      for (const handler of timers.keys()) handler();
      timers.clear();
      return turn();
    },
    /** So many that come together each time, and are answered. */
    rounds(...counts: number[]) {
      for (const count of counts) {
        expect(steps.come(count)).toEqual([count]);
        steps.decide();
      }
      return steps;
    },
  };
  return steps;
}

describe('a few writers', () => {
  it('get their slots at once, however long they go on', () => {
    const { come, timers } = leader().rounds(15, 15, 15, 15, 15, 15);
    expect([come(1), come(2), come(1)]).toEqual([[1], [2], [1]]);
    expect(timers.size).toBe(0);
  });

  it('share one when several are under way, as soon as one of those is decided', () => {
    const { come, decide } = leader();
    for (let slot = 0; slot < defaultBounds.slotsBeforeGathering; slot++) come(1);
    expect([come(1), come(2), decide(1)]).toEqual([[], [], [3]]);
  });

  it('do not wait for bursts between their writes', () => {
    leader().rounds(100, 100, 100, 1, 100, 1, 100, 100, 100, 1);
  });
});

describe('a crowd', () => {
  const crowd = (size = 90) => leader().rounds(size, size, size, size);

  it('gets one slot when most of it is back', () => {
    const { come, timers } = crowd();
    expect([come(30), come(30), come(27)]).toEqual([[], [], [87]]);
    expect(timers.size).toBe(0);
  });

  it('that comes in parts, each with a slot of its own, gets fuller ones from its fourth return on', () => {
    const { come, decide } = leader();
    for (let part = 0; part < 3; part++) come(30);
    const slots = Array.from({ length: 4 }, () => [...decide(1), ...come(30)]);
    expect(slots).toEqual([[30], [30], [30], []]);
    expect([decide(1), come(30)]).toEqual([[], [60]]);
  });

  it('is waited for only so long, counted from the first who waits', () => {
    const { come, timers, timePasses } = crowd();
    expect([come(1), come(1)]).toEqual([[], []]);
    expect([...timers.values()]).toEqual([defaultTiming.crowdPatienceMs]);
    expect(timePasses()).toEqual([2]);
  });

  it('that has gone makes one write wait, and no other', () => {
    const steps = crowd();
    expect([steps.come(1), steps.timePasses(), steps.decide()]).toEqual([[], [1], []]);
    steps.rounds(1, 1);
  });

  it('is not waited for where a slot is worth its cost already', () => {
    const { gatheredOperations } = defaultBounds;
    expect(crowd(1000).come(gatheredOperations)).toEqual([gatheredOperations]);
    expect(crowd().come(1, 100_000)).toEqual([1]);
  });

  it('is forgotten with the leadership, and leaves no timer', () => {
    const steps = crowd();
    steps.come(1);
    steps.proposals.reset();
    expect(steps.timers.size).toBe(0);
    expect(steps.come(0)).toEqual([1]);
  });
});

describe('writers who do not wait for their answers', () => {
  it('get no larger slots than what comes while one is under way, however long they go on', () => {
    const { come, decide } = leader();
    const [each, stepsUnderWay] = [5, 8];
    const sent: number[][] = [];
    for (let step = 0; step < 400; step++)
      sent.push([...decide(sent[step - stepsUnderWay]?.length ?? 0), ...come(each)]);
    expect(Math.max(...sent.flat())).toBeGreaterThan(each);
    expect(Math.max(...sent.slice(200).flat())).toBeLessThanOrEqual(each * stepsUnderWay);
  });
});
