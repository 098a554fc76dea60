import { describe, expect, test } from 'vitest';
import {
  decide,
  type NodeManager,
  type Observation,
  type Obstacle,
  QUEUED_MAX,
  type Timers,
} from './decide.ts';
import type { Application } from './demand.ts';

const settings = { nodeMiB: 2048, idleSeconds: 30, usedIdleSeconds: 3600, waitSeconds: 300 };
const quota: Obstacle = { kind: 'permanent', description: 'the quota is too small' };

/** An application whose ApplicationMaster waits. */
const accepted = (id: string, masterMiB = 512): Application => ({
  ...{ id, containers: 0, allocatedMiB: 0, masterMiB },
  pending: [{ sizeMiB: masterMiB, count: 1 }],
});
/** An application that has only its ApplicationMaster, and asks for `count` containers. */
const running = (id: string, count: number, sizeMiB = 512): Application => ({
  ...{ id, containers: 1, allocatedMiB: 512, masterMiB: 512 },
  pending: count === 0 ? [] : [{ sizeMiB, count }],
});
const node = (taskId: string, usedMiB = 0, hasApplications = usedMiB > 0): NodeManager => ({
  ...{ taskId, usedMiB, hasApplications },
  state: 'registered',
});
const task = (state: NodeManager['state'], taskId: string = state) => ({ ...node(taskId), state });

/** Returns the decision after each of the observations has been made at its second. */
function play(...rounds: (readonly [seconds: number, Observation])[]) {
  let timers: Timers = new Map();
  const decisions = rounds.map(([seconds, observation]) => {
    const decision = decide(observation, settings, timers, seconds * 1000);
    timers = decision.timers;
    return decision;
  });
  const { startCount, stops, kills } = decisions.at(-1)!;
  return { startCount, stops: stops.map(({ taskId }) => taskId), kills };
}
const decideAfter = (seconds: number, observation: Observation) =>
  play([0, observation], [seconds, observation]);

describe('starts', () => {
  test.each<[string, number, Application[], NodeManager[]]>([
    ['without demand', 0, [], []],
    ['for the first ApplicationMaster', 1, [accepted('a')], []],
    ['beside one that is queued', 0, [accepted('a')], [task('queued')]],
    ['beside one that starts', 0, [accepted('a')], [task('starting')]],
    ['beside one that stops', 1, [accepted('a')], [task('stopping')]],
    ['for maps that fit', 0, [running('a', 3)], [node('n', 512)]],
    ['for five maps more', 2, [running('a', 8)], [node('n', 512)]],
    ['for containers that cannot share a node', 2, [running('a', 3, 1280)], [node('n', 512)]],
    ['for a million maps', QUEUED_MAX, [running('a', 1e6)], [node('n', 512)]],
    ['for a container larger than a node', 0, [running('a', 1, 4096)], [node('n', 512)]],
    ['for a large ApplicationMaster that is alone', 1, [accepted('a', 2048)], []],
    ['for the share of the masters', 1, [running('a', 0), accepted('b', 1024)], [node('n', 512)]],
  ])('%s: %i', (_, startCount, applications, nodeManagers) => {
    expect(decideAfter(1, { applications, nodeManagers })).toEqual({
      startCount,
      stops: [],
      kills: [],
    });
  });
});

describe('stops', () => {
  const nodeManagers = [node('unused'), node('used', 0, true), node('busy', 2048)];

  test.each([
    [29, []],
    [30, ['unused']],
    [3600, ['used', 'unused']],
  ])('after %i idle seconds: %j', (seconds, stops) => {
    expect(decideAfter(seconds, { applications: [running('a', 0)], nodeManagers }).stops).toEqual(
      stops,
    );
  });

  test('the unused node, if pending containers need one of two', () => {
    const observation = { applications: [running('a', 1)], nodeManagers };
    expect(decideAfter(3600, observation).stops).toEqual(['unused']);
  });

  test('no node whose idle time was interrupted', () => {
    const idle = { applications: [], nodeManagers: [node('n')] };
    const needed = { ...idle, applications: [accepted('a')] };
    expect(play([0, idle], [20, needed], [22, idle], [51, idle]).stops).toEqual([]);
  });

  test('surplus queued tasks at once, and keeps the oldest', () => {
    const queued = ['1', '2', '3'].map((id) => task('queued', id));
    const observation = { applications: [accepted('a')], nodeManagers: queued };
    expect(play([0, observation]).stops).toEqual(['2', '3']);
  });

  test('a task that does not become a node, but not during a restart of the ResourceManager', () => {
    const observation = { applications: [], nodeManagers: [task('starting')] };
    expect(decideAfter(60, observation).stops).toEqual([]);
    expect(decideAfter(180, observation).stops).toEqual(['starting']);
  });
});

describe('under a quota that allows no further node, kills', () => {
  const withMap = { ...running('a', 1, 2048), containers: 2, allocatedMiB: 1024 };
  const two = [node('m', 512), node('n', 512)];
  const large = (id: string) => running(id, 1, 2048);

  test.each<[string, string[], Application[], NodeManager[]]>([
    ['all without a node', ['a', 'b'], [accepted('a'), accepted('b')], []],
    ['none while a node starts', [], [accepted('a')], [task('starting')]],
    ['none while a node frees the quota', [], [accepted('a')], [task('stopping')]],
    ['none whose maps fit one by one', [], [running('a', 100)], [node('n', 512)]],
    ['none that has work running', [], [withMap], [node('n', 1024)]],
    ['none that waits for another', [], [running('a', 0), accepted('b', 2048)], [node('n', 512)]],
    [
      'one that fits only without its master',
      ['a'],
      [large('a'), running('b', 0)],
      [node('n', 1024)],
    ],
    ['none that fits after the end of another', [], [large('a'), running('b', 0)], two],
    ['the newest of those that block each other', ['b'], [large('a'), large('b')], two],
  ])('%s', (_, killed, applications, nodes) => {
    const nodeManagers = [...nodes, task('queued')];
    const { kills } = decideAfter(10, { applications, nodeManagers, obstacle: quota });
    expect(kills.map(({ applicationId }) => applicationId)).toEqual(killed);
  });
});

test.each([
  ['permanent', 9, undefined],
  ['permanent', 10, 'a container of 512 MiB needs a NodeManager, which cannot start: why'],
  ['unknown', 299, undefined],
  [
    'unknown',
    300,
    'a container of 512 MiB needs a NodeManager, which has not started in 300 s: why',
  ],
  ['temporary', 86_400, undefined],
] as const)('an obstacle that is %s, after %i s: %s', (kind, seconds, reason) => {
  const waiting = { applications: [accepted('a')], nodeManagers: [task('queued')] };
  const { kills } = decideAfter(seconds, { ...waiting, obstacle: { kind, description: 'why' } });
  expect(kills[0]?.reason).toBe(reason);
});
