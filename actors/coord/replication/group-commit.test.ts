import { describe, expect, it } from 'vitest';
import { NO_BALLOT } from '#protocol/core/ids.ts';
import type { Clock } from '../../ports/actor.ts';
import { ByteReader } from '../codec/bytes.ts';
import { defaultLimits } from '../config/limits.ts';
import { defaultTiming } from '../config/timing.ts';
import type { Value } from '../paxos/model/contract.ts';
import { readEntryHead } from '../znodes/codec/entry-codec.ts';
import { GroupCommit } from './group-commit.ts';
import { Inbox } from './inbox.ts';

/** Each step is one turn, and returns the sizes of the slots that it proposed. */
function leader() {
  const inbox = new Inbox();
  const timers = new Map<() => void, number>();
  const proposed: number[] = [];
  let inFlight = 0;
  const clock: Clock = {
    monotonicMs: () => 0,
    wallMs: () => 0,
    uptimeMs: () => 0,
    after(delayMs, handler) {
      timers.set(handler, delayMs);
      return { cancel: () => void timers.delete(handler) };
    },
  };
  const paxos = {
    freeSlots: () => defaultLimits.slotsInFlight - inFlight,
    propose(value: Value) {
      if (value.kind !== 'entry') return false;
      proposed.push(readEntryHead(new ByteReader(value.bytes)).count);
      inFlight += 1;
      return true;
    },
  };
  const [coordLimits, timing] = [defaultLimits, defaultTiming];
  const groupCommit = new GroupCommit({ paxos, inbox, clock, coordLimits, timing });
  const turn = () => {
    groupCommit.propose(NO_BALLOT);
    return proposed.splice(0);
  };
  const steps = {
    groupCommit,
    timers,
    come(count: number, bytes = 10) {
      for (let index = 0; index < count; index++) inbox.push(new Uint8Array(bytes));
      return turn();
    },
    decide(slots = inFlight) {
      inFlight -= slots;
      return turn();
    },
    timePasses() {
      for (const handler of timers.keys()) handler();
      timers.clear();
      return turn();
    },
    /** Simulates this many writers that all write at once, and again after their replies. */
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
  it('get a slot at once, however long they continue', () => {
    const { come, timers } = leader().rounds(15, 15, 15, 15, 15, 15);
    expect([come(1), come(2), come(1)]).toEqual([[1], [2], [1]]);
    expect(timers.size).toBe(0);
  });

  it('share a slot while several are in flight, as soon as one of those is decided', () => {
    const { come, decide } = leader();
    for (let slot = 0; slot < defaultLimits.slotsBeforeBatching; slot++) come(1);
    expect([come(1), come(2), decide(1)]).toEqual([[], [], [3]]);
  });

  it('are not delayed by bursts between their writes', () => {
    leader().rounds(100, 100, 100, 1, 100, 1, 100, 100, 100, 1);
  });
});

describe('many concurrent writers', () => {
  const writers = (size = 90) => leader().rounds(size, size, size, size);

  it('share one slot when most of them have written again', () => {
    const { come, timers } = writers();
    expect([come(30), come(30), come(27)]).toEqual([[], [], [87]]);
    expect(timers.size).toBe(0);
  });

  it('that arrive in several small slots get fuller slots from the fourth round on', () => {
    const { come, decide } = leader();
    for (let part = 0; part < 3; part++) come(30);
    const slots = Array.from({ length: 4 }, () => [...decide(1), ...come(30)]);
    expect(slots).toEqual([[30], [30], [30], []]);
    expect([decide(1), come(30)]).toEqual([[], [60]]);
  });

  it('are awaited only for the linger time, counted from the first waiting write', () => {
    const { come, timers, timePasses } = writers();
    expect([come(1), come(1)]).toEqual([[], []]);
    expect([...timers.values()]).toEqual([defaultTiming.groupCommitLingerMs]);
    expect(timePasses()).toEqual([2]);
  });

  it('that have stopped delay one write, and no more', () => {
    const steps = writers();
    expect([steps.come(1), steps.timePasses(), steps.decide()]).toEqual([[], [1], []]);
    steps.rounds(1, 1);
  });

  it('are not awaited if the batch is already large', () => {
    const { fullBatchOperations } = defaultLimits;
    expect(writers(1000).come(fullBatchOperations)).toEqual([fullBatchOperations]);
    expect(writers().come(1, 100_000)).toEqual([1]);
  });

  it('are forgotten when leadership ends, and leave no timer', () => {
    const steps = writers();
    steps.come(1);
    steps.groupCommit.reset();
    expect(steps.timers.size).toBe(0);
    expect(steps.come(0)).toEqual([1]);
  });
});

describe('writers that pipeline their writes', () => {
  it('never get larger slots than what arrives while one slot is in flight', () => {
    const { come, decide } = leader();
    const [each, stepsUnderWay] = [5, 8];
    const sent: number[][] = [];
    for (let step = 0; step < 400; step++)
      sent.push([...decide(sent[step - stepsUnderWay]?.length ?? 0), ...come(each)]);
    expect(Math.max(...sent.flat())).toBeGreaterThan(each);
    expect(Math.max(...sent.slice(200).flat())).toBeLessThanOrEqual(each * stepsUnderWay);
  });
});
