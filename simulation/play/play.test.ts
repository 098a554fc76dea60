/**
 * Replays the recorded Mesos and YARN decisions. A change in scheduling behaviour shows here first.
 */
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { play } from './play.ts';
import { hasFailed, report, type ScenarioResult } from './report/results.ts';

const readRecording = (name: string) =>
  readFileSync(new URL(`recorded/${name}.json`, import.meta.url), 'utf8');

/** Lists the steps that differ from the recording, with their outcome and its reason. */
const listDifferences = (results: readonly ScenarioResult[]) =>
  results.flatMap(({ name, steps }) =>
    steps.flatMap(({ step, outcome }) => {
      if (outcome.kind === 'passed') return [];
      const reason = 'reason' in outcome ? `: ${outcome.reason}` : '';
      return [`${name}, ${step.replace(/,.*/, '')}: ${outcome.kind}${reason}`];
    }),
  );

test('offers free agents in the same order as Mesos', () => {
  const results = play(readRecording('mesos'));
  expect(results).toHaveLength(11);
  expect(listDifferences(results)).toEqual([]);
});

test('allocates like the CapacityScheduler of YARN, except for intended differences', () => {
  const results = play(readRecording('yarn'));
  expect(results).toHaveLength(30);
  expect(listDifferences(results)).toMatchSnapshot();
  expect(results.filter(hasFailed)).toEqual([]);
});

describe('a falsified recording fails', () => {
  const failedIn = (text: string) =>
    play(text)
      .filter(hasFailed)
      .map(({ name }) => name);

  test('of Mesos', () => {
    const text = readRecording('mesos').replace(
      '"f1:a", "f2:b", "f1:a", "f1:a"',
      '"f1:a", "f2:b", "f2:b", "f1:a"',
    );
    expect(failedIn(text)).toEqual(['weights-3-1']);
    expect(report(play(text)).slice(-1)).toEqual(['10 passed, 1 failed']);
  });

  test.each([
    ['"a1.9@n1"],"pending":{"a1":7}', '"a1.9@n1","a1.10@n2"],"pending":{"a1":6}', 'one-user-alone'],
    [
      '"b1.8@n2"],"pending":{"a1":12,"b1":4}',
      '"a1.19@n2"],"pending":{"a1":11,"b1":5}',
      'elastic-and-back',
    ],
    [
      '"allocated":["high.1@n1"],"pending":{"low":2,"high":4}',
      '"allocated":["low.5@n1"],"pending":{"low":1,"high":5}',
      'app-priority',
    ],
  ])('of YARN: %s', (from, to, name) => {
    expect(readRecording('yarn')).toContain(from);
    expect(failedIn(readRecording('yarn').replace(from, to))).toEqual([name]);
  });
});

/** A scenario with one queue, one node and one step. */
const yarnScenario = (step: string, queue = '"capacity":100') =>
  `[{"name":"s","queues":{"a":{${queue}}},"nodes":{"n":{"mem":1,"cpus":1}},"steps":[{${step}}]}]`;
const mesosScenario = (offer: string, more = '') =>
  `[{"name":"s","frameworks":[{"name":"f","roles":["a"]}],"sequence":["${offer}"]${more}}]`;

test.each([
  ['', 'invalid JSON'],
  ['[]', 'contains no scenario'],
  ['[3]', 'scenario 1 has neither a "sequence"'],
  ['{"name":"s"}', 'scenario s has neither a "sequence"'],
  [yarnScenario('"dance":1,"then":{}'), 'scenario s: steps[0]: expected one of submit'],
  [yarnScenario('"heartbeat":["m"],"then":{}'), 'steps[0]: unknown node "m"'],
  [yarnScenario('"heartbeat":"n","then":{}'), 'steps[0].heartbeat: Invalid input'],
  [yarnScenario('"heartbeat":["n"]'), 'steps[0].then: Invalid input'],
  [yarnScenario('"submit":"x","queue":"b","user":"u","then":{}'), 'unknown queue "b"'],
  [yarnScenario('"monitor":3,"then":{}', '"capacity":"much"'), 'queues.a.capacity: expected 50'],
  [mesosScenario('g:a'), 'scenario s: unknown framework g'],
  [mesosScenario('f a'), 'sequence[0]: expected framework:role'],
  [mesosScenario('f:a', ',"resources":"much"'), 'resources: expected cpus:2;mem:1024'],
])('an invalid file is rejected with the location of the error: %s', (text, message) => {
  expect(() => play(text)).toThrow(message);
});

describe('cases that the recordings do not cover', () => {
  test('Mesos: a call noted only in the sequence, ports, and the default number of agents', () => {
    const scenario = {
      name: 's',
      resources: 'cpus:2;mem:1024;ports:[31000-32000]',
      frameworks: [{ name: 'f', roles: ['a'] }],
      sequence: ['f:a', 'f:a', '(f calls SUPPRESS)', 'nobody (it stays free)'],
    };
    expect(listDifferences(play(JSON.stringify(scenario)))).toEqual([]);
  });

  test('Mesos: the guarantee of a role without a framework rescinds offers', () => {
    const scenario = {
      name: 'idle',
      agents: 12,
      quotas: { idle: { guarantees: { cpus: 8, mem: 4096 } } },
      frameworks: [{ name: 'f1', roles: ['b'] }],
      sequence: Array(8).fill('f1:b'),
    };
    expect(listDifferences(play(JSON.stringify(scenario)))).toEqual([]);
  });

  test('YARN: a rejected step changes nothing, -1 is unlimited, and sizes are rounded up', () => {
    const text = `{"name":"s","nodes":{"n":{"mem":6144,"cpus":8}},
      "queues":{"a":{"capacity":100,"maximum-capacity":-1,"user-limit-factor":-1}},
      "steps":[
        {"submit":"x","queue":"b","user":"u","then":{"refused":"unknown queue"}},
        {"refresh":{"a":{"maximum-capacity":10}},"then":{"refused":"below its capacity"}},
        {"submit":"y","queue":"a","user":"u","ask":{"count":4,"mem":1500,"cpus":1},"then":{}},
        {"heartbeat":["n"],"rounds":4,"then":{"allocated":["y.1@n","y.2@n","y.3@n"]}}]}`;
    const kinds = play(text)[0]!.steps.map(({ outcome }) => outcome.kind);
    expect(kinds).toEqual(['unsupported', 'unsupported', 'passed', 'passed']);
  });
});
