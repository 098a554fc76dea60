import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { getBackoffMs } from '../live/backoff.ts';
import {
  capitalize,
  formatActorName,
  getInnermostState,
  getTone,
  isLeading,
  pluralizeKind,
} from './format.ts';
import { History } from './history.ts';
import { formatStateValue, getActivePaths } from './state-value.ts';
import { countPerBucket, getTicks, shiftRangeTo } from './timeline.ts';
import { formatHash, parseMoment, parseOpenCharts } from './url-hash.ts';

describe('the URL hash', () => {
  test('round-trips any session ids', async () => {
    const id = fc.string({ minLength: 1, unit: 'grapheme' });
    await fc.assert(
      fc.property(fc.uniqueArray(id, { maxLength: 5 }), (open) => {
        expect(parseOpenCharts(formatHash(open))).toEqual(open);
      }),
    );
  });
  test.each([
    ['', []],
    ['#', []],
    ['#open=', []],
    ['#open=master.m,agent.a,master.m', ['master.m', 'agent.a']],
    ['#open=%25,agent.a', ['agent.a']],
    ['#other=1', []],
  ])('%s', (hash, open) => {
    expect(parseOpenCharts(hash)).toEqual(open);
  });
  test.each([
    ['#open=a.b&at=1700000000000', { at: 1_700_000_000_000 }],
    ['#open=a.b&at=17.2', { at: 17, steps: 2 }],
    ['#open=a.b&at=17.0', undefined],
    ['#open=a.b&at=-1', undefined],
    ['#open=a.b&at=99999999999999999999', undefined],
    ['#open=a.b', undefined],
  ])('the moment of %s', (hash, moment) => {
    expect(parseMoment(hash)).toEqual(moment);
    if (moment) expect(formatHash(['a.b'], moment)).toBe(hash);
  });
  test("carries the state of a server's event", () => {
    const moment = { at: 5, known: { actor: 'master.a:1', state: 'elected.leading.serving' } };
    expect(parseMoment(formatHash(['master.a:1'], moment))).toEqual(moment);
  });
  test('truncates to the watch limit', () => {
    const many = Array.from({ length: 65 }, (_, index) => `task.t${index}`);
    expect(parseOpenCharts(formatHash(many))).toEqual(many.slice(0, 64));
  });
});

test.each([
  ['a', 'a', ['a']],
  [{ a: 'b' }, 'a.b', ['a', 'a.b']],
  [{ a: { b: 'c' } }, 'a.b.c', ['a', 'a.b', 'a.b.c']],
  [{ p: { x: 'one', y: 'two' } }, 'p.x.one | p.y.two', ['p', 'p.x', 'p.x.one', 'p.y', 'p.y.two']],
  [{ a: {} }, 'a', ['a']],
  [undefined, '', []],
])('the state %j is %s', (value, text, paths) => {
  expect(formatStateValue(value)).toBe(text);
  expect([...getActivePaths(value)]).toEqual(paths);
});

test.each([
  ['elected.leading.serving', 'active', 'good'],
  ['elected.leading.silenced', 'active', 'warn'],
  ['elected.recovering', 'active', 'busy'],
  ['failed', 'done', 'bad'],
  ['finished', 'done', 'quiet'],
  ['leading', 'stopped', 'quiet'],
  ['leading', 'error', 'bad'],
  ['anything', 'done', 'quiet'],
])('%s (%s) is %s', (state, status, tone) => {
  expect(getTone(state, status)).toBe(tone);
});

test('formats kinds', () => {
  const titles = ['master', 'launch', 'delivery'].map(pluralizeKind).map(capitalize);
  expect(titles).toEqual(['Masters', 'Launches', 'Deliveries']);
});

test('detects leaders, and formats innermost states and quorum member names', () => {
  expect(['leading', 'a.leading.b', 'misleading', 'leadingOn'].map(isLeading)).toEqual([
    true,
    true,
    false,
    false,
  ]);
  expect(getInnermostState('a.b | c')).toBe('b | c');
  expect([formatActorName('coordinator', '3'), formatActorName('agent', 'agent-3')]).toEqual([
    'coordinator 3',
    'agent-3',
  ]);
});

describe('the timeline', () => {
  const history = new History();
  for (const at of [10, 11, 25, 40])
    history.add([
      { at, event: { type: '@xstate.actor', sessionId: `a.${at}`, snapshot: { value: 'x' } } },
    ]);
  test('counts the steps per bucket', () => {
    expect(countPerBucket(history.steps, { startAt: 10, endAt: 40 }, 3)).toEqual([2, 1, 0]);
    expect(countPerBucket(history.steps, { startAt: 0, endAt: 50 }, 1)).toEqual([4]);
  });
  test('puts ticks at round times', () => {
    expect(getTicks({ startAt: 61_500, endAt: 66_000 }, 5)).toEqual([
      62_000, 63_000, 64_000, 65_000, 66_000,
    ]);
    expect(getTicks({ startAt: 0, endAt: 60_000 }, 4)).toEqual([0, 15_000, 30_000, 45_000, 60_000]);
  });
  test('moves only when the moment is outside', () => {
    const range = { startAt: 100, endAt: 200 };
    expect(shiftRangeTo(range, 150)).toBe(range);
    expect(shiftRangeTo(range, 50)).toEqual({ startAt: 40, endAt: 140 });
    expect(shiftRangeTo(range, 300)).toEqual({ startAt: 210, endAt: 310 });
  });
});

test('the reconnect backoff starts short and is capped at five seconds', () => {
  expect([1, 2, 3, 4, 5, 6, 50].map(getBackoffMs)).toEqual([
    250, 500, 1000, 2000, 4000, 5000, 5000,
  ]);
});
