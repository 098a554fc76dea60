/** Shows which loss of an equal request the checker excepts. */
import { expect, test } from 'vitest';
import { World } from '../world/world.ts';
import { checkHeard, type PublishRecord } from './publishes.ts';

test.each([
  ['missed, and not announced', false, 500, 0],
  ['missed, and announced', false, 1_020, 1],
  ['heard, and not announced', true, 500, 1],
])('a request is lost after an equal one that was %s', (_, isHeard, informedAtMs, violations) => {
  const record: PublishRecord = {
    name: 'same',
    kind: 'plain',
    isInvalid: false,
    publishedAtMs: [1_000, 2_000],
    outcomes: new Map([['first', 1_010]]),
    answers: new Set(),
    inDoubt: new Set(),
    routeLosses: [],
  };
  const publishes = record.publishedAtMs
    .slice(isHeard ? 0 : 1)
    .map((atMs) => ({ record, atMs, informedAtMs }));
  const world = new World({ seed: 1 });
  checkHeard({ master: 'standby', publishes }, false, world.violations);
  expect(world.violations.found).toHaveLength(violations);
});

test.each([
  ['has missed an earlier one', [2_000, 3_000, 3_000], 0],
  ['has heard all earlier ones', [1_000, 2_000, 3_000, 3_000], 1],
])('a lossy network loses part of a burst, and the standby %s', (_, heardAtMs, violations) => {
  const record: PublishRecord = {
    name: 'same',
    kind: 'plain',
    isInvalid: false,
    publishedAtMs: [1_000, 2_000, 3_000, 3_000],
    outcomes: new Map([
      ['first', 2_010],
      ['second', 2_010],
      ['third', 9_000],
    ]),
    answers: new Set(),
    inDoubt: new Set(),
    routeLosses: [],
  };
  const publishes = heardAtMs.map((atMs) => ({ record, atMs, informedAtMs: 2_020 }));
  const world = new World({ seed: 1 });
  checkHeard({ master: 'standby', publishes }, true, world.violations);
  expect(world.violations.found).toHaveLength(violations);
});

test.each([
  ['has not been told of it', 500, 0],
  ['has been told of it', 1_520, 1],
])(
  'a held repeat stands for a later request, and the standby %s',
  (_, informedAtMs, violations) => {
    const record: PublishRecord = {
      name: 'same',
      kind: 'plain',
      isInvalid: false,
      publishedAtMs: [1_000, 2_000],
      outcomes: new Map([
        ['first', 1_010],
        ['repeat', 1_510],
      ]),
      answers: new Set(),
      inDoubt: new Set(['repeat']),
      routeLosses: [],
    };
    const publishes = record.publishedAtMs.map((atMs) => ({ record, atMs, informedAtMs }));
    const world = new World({ seed: 1 });
    checkHeard({ master: 'standby', publishes }, true, world.violations);
    expect(world.violations.found).toHaveLength(violations);
  },
);
