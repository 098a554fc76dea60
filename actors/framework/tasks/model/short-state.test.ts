import { expect, test } from 'vitest';
import { NOTHING } from '#protocol/resources/resources.ts';
import { fromShortState, type ShortState, toShortState } from './short-state.ts';
import type { TaskStateNode } from './task-codec.ts';

const queued = [3, 1000];
const launched = [...queued, 'call-7.1', 'agent-1', 'host', 'worker.1', 41, 1001];
const finished = [...launched, 1002, 1003, 1004, 'term', 11, 12];
const results = [null, 0, false, '', [], { n: 1 }].map((result) => [...finished, result]);
const states = [queued, launched, finished, ...results] as unknown as ShortState[];

function restore(node: TaskStateNode): TaskStateNode {
  const short = toShortState(node);
  return short === undefined ? node : fromShortState(JSON.parse(JSON.stringify(short)));
}

function listObjects(value: unknown): Record<string, unknown>[] {
  if (typeof value !== 'object' || value === null || value === NOTHING) return [];
  const inner = Object.values(value).flatMap(listObjects);
  return Array.isArray(value) ? inner : [value as Record<string, unknown>, ...inner];
}

test.for(states.map((short) => ({ short })))('the usual course is short: $short', ({ short }) => {
  expect(toShortState(fromShortState(short))).toEqual(short);
});

test('no added, changed or missing field is lost', () => {
  for (const short of states.slice(0, 3))
    for (const [index, original] of listObjects(fromShortState(short)).entries())
      for (const field of [...Object.keys(original), 'message', 'laterField'])
        for (const value of [5, 'other', true, undefined]) {
          const node = fromShortState(short);
          const object = listObjects(node)[index]!;
          // The chart decides `state`, and always has its four fields.
          if (object === node.chart && (value === undefined || !(field in object))) continue;
          if (index === 0 && (field === 'state' || typeof object[field] === 'object')) continue;
          object[field] = value;
          expect(restore(node), `${field} of object ${index} = ${value}`).toEqual(node);
        }
});
