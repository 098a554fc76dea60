import { expect, test } from 'vitest';
import { listHostProblems } from './agent-problems.ts';
import { assessHealth, type CoordReport, findUpgradeObstacle, formatHealth } from './health.ts';
import { createMasterWarning, formatProblem, type Problem } from './problems.ts';

const coord = (id: number, fields: Partial<CoordReport> = {}): CoordReport => ({
  ...{ id, role: 'following', ballot: 257, decidedUpTo: 9, zxid: 9, isServing: true },
  ...{ members: [1, 2, 3], observers: [], ...fields },
});
const wiped = (id: number) => coord(id, { role: 'catchingUp', members: [], decidedUpTo: 0 });
const all = [coord(1), coord(2), coord(3)];
const state = { problems: [] };

test.each([
  ['all members', all],
  ['a single member', [coord(1, { members: [1] })]],
  ['a coord that has yet to join', [wiped(4), ...all]],
  ['a removed coord', [coord(4, { members: [1, 4, 5], decidedUpTo: 3, isServing: false }), ...all]],
])('healthy with %s', (_, coords) => {
  expect(assessHealth({ coords, hasQuorum: true, state })).toEqual({
    status: 'healthy',
    problems: [],
  });
});

test.each([
  ['degraded', /^coord 3 does not answer: no further coord may fail: /, [coord(1), coord(2)]],
  ['degraded', /^coord 3 has no vote.*no further/, [coord(1), coord(2), wiped(3)]],
  ['degraded', /^coord 3 does not serve/, all.with(2, coord(3, { isServing: false }))],
  ['degraded', /^coord 4 does not answer: 1 more/, all.with(0, coord(1, { observers: [4] }))],
  ['unavailable', /2 has no vote.*3 has no vote.*1 of 3.*recover/, [coord(1), wiped(2), wiped(3)]],
  ['unavailable', /2 does not answer.*1 of 3 votes, and 2/, [coord(1, { isServing: false })]],
  ['unavailable', /backup restore/, [wiped(1), wiped(2)]],
  ['unavailable', /none responds/, []],
  ['unavailable', /a majority responds(?!.*recover)/, all],
])('%s: %s', (status, message, coords) => {
  const health = assessHealth({ coords, hasQuorum: status === 'degraded', state });
  expect(health.status).toBe(status);
  expect(health.problems.map(formatProblem)).toEqual([expect.stringMatching(message)]);
});

test('a silent leader beside a silent coord suggests a missing route', () => {
  const describe = (coords: CoordReport[]) =>
    assessHealth({ coords, hasQuorum: true, electedHost: 'a', state: undefined }).problems[0];
  expect(describe(all.slice(1))?.message).toMatch(/master on a .*no route/);
  expect(describe(all)?.message).toMatch(/no leading master/);
});

test('the worst problem decides', () => {
  expect(assessHealth({ coords: all.slice(1), hasQuorum: true, state: undefined })).toMatchObject({
    status: 'unavailable',
    problems: [{ code: 'NO_MASTER' }, { code: 'COORD_FAILED' }],
  });
});

test('warnings and unreachable agents degrade the cluster, unless the agent was drained', () => {
  const agents = [
    { agentId: 'a', hostname: 'a', state: 'unreachable' },
    { agentId: 'b', hostname: 'b', state: 'unreachable', drain: { sinceMs: 1 } },
    { agentId: 'c', hostname: 'c', state: 'active' },
  ] as const;
  const warning = createMasterWarning('history', { message: 'w', remedy: '' });
  const problems = [...listHostProblems({ agents }), warning];
  const health = assessHealth({ coords: all, hasQuorum: true, state: { problems } });
  expect(health).toMatchObject({
    status: 'degraded',
    problems: [
      { message: 'an agent is unreachable, on a', status: 'degraded', host: 'a' },
      { message: 'w' },
    ],
  });
});

test('a launch problem names its host, unless that is drained', () => {
  const agent = { hostname: 'h', state: 'active', launchProblems: ['/home hangs'] } as const;
  const agents = [
    { ...agent, agentId: 'a' },
    { ...agent, agentId: 'b', drain: { sinceMs: 1 } },
  ];
  const hosts = [{ name: 'gpu', agents: ['a'] }];
  const problems = [...listHostProblems({ agents, hosts })];
  expect(assessHealth({ coords: all, hasQuorum: true, state: { problems } })).toMatchObject({
    status: 'degraded',
    problems: [{ message: 'host gpu cannot start some tasks: /home hangs' }],
  });
});

test('warnings and muted problems leave the cluster healthy, but a mute permits no upgrade', () => {
  const text = { message: 'm', remedy: 'r' };
  const problems: Problem[] = [
    { code: 'COORD_FAILED', severity: 'degraded', object: 'coords', mutedUntilMs: 1, ...text },
    { code: 'DISK_FILLING', severity: 'warning', object: 'host/a', ...text },
  ];
  const state = { agents: [], problems };
  const describe = (coords: CoordReport[]) =>
    formatHealth(assessHealth({ coords, hasQuorum: true, state }));
  expect(describe(all.slice(1))).toBe('healthy, with 1 warning and 1 muted problem');
  expect(findUpgradeObstacle(all.slice(1), state)?.code).toBe('COORD_FAILED');
  // The leader has yet to notice that the coord is back.
  expect(describe(all)).toBe('healthy, with 1 warning');
  expect(findUpgradeObstacle(all, state)).toBeUndefined();
});

test.each([
  ['MASTER_WARNING', 'history', true],
  ['MASTER_WARNING', 'route/a/b', true],
  ['MASTER_WARNING', 'copy/agent/n1', false],
  ['MASTER_WARNING', 'more', false],
  ['AGENT_FAULT', 'host/a', false],
  ['SERVICE_DEGRADED', 'service/web', false],
] as const)('%s of %s halts an upgrade: %s', (code, object, halts) => {
  const problems = [{ code, object, severity: 'degraded', message: 'm', remedy: 'r' } as const];
  expect(findUpgradeObstacle(all, { agents: [], problems })?.code).toBe(halts ? code : undefined);
});

test('an unreachable agent or a missing leader halts an upgrade', () => {
  const agents = [{ agentId: 'a', hostname: 'a', state: 'unreachable' }] as const;
  expect(findUpgradeObstacle(all, { agents, problems: [] })?.code).toBe('AGENT_UNREACHABLE');
  expect(findUpgradeObstacle(all, undefined)?.code).toBe('NO_MASTER');
});
