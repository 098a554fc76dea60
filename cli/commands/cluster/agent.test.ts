/** Requests, output and usage errors of `mesozoo agent`. */
import { beforeEach, describe, expect, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import { FakeCluster } from '../../testing/fake-cluster.ts';

const resources = { cpus: 4, mem: 8192, disk: 0, gpus: 0, ports: [] };
const agent = (agentId: string, more: object = {}) => ({
  agentId,
  hostname: `${agentId}.host`,
  state: 'active',
  total: resources,
  available: { ...resources, cpus: 2.5 },
  attributes: {},
  attempts: 2,
  ...more,
});
const all = [
  agent('blue-1', { attributes: { zone: 'a', disk: 'ssd' } }),
  agent('blue-2', { hostname: 'same', state: 'draining', drain: { sinceMs: 0, untilMs: 600_000 } }),
  agent('red-1', { hostname: 'same' }),
  { agentId: 'red-2', hostname: 'red', state: 'gone', attributes: {}, attempts: 0, goneSinceMs: 0 },
];

let cluster: FakeCluster;
beforeEach(() => {
  cluster = new FakeCluster();
  cluster.replies['cluster.agents'] = ({ after }) =>
    after === undefined
      ? { agents: all.slice(0, 2), more: true }
      : { agents: all.slice(2), more: false };
  for (const name of ['drain', 'undrain', 'gone'])
    cluster.replies[`cluster.${name}`] = ({ agentId }) => agent(String(agentId));
});
const changes = () => cluster.requests.filter(({ subject }) => subject !== 'cluster.agents');

test('waits for an agent that has not re-registered with a new leader yet', async () => {
  const lists = [[], [], all];
  cluster.replies['cluster.agents'] = () => ({
    agents: lists.shift(),
    more: false,
    mayBeIncomplete: true,
  });
  await cluster.run('agent', 'undrain', 'blue-2');
  expect(changes().map(({ request }) => request)).toEqual([{ agentId: 'blue-2' }]);
});

test('agent ls shows all pages as one table', async () => {
  const result = await cluster.run('agent', 'ls');
  expect(result.stdout.split('\n').map((line) => line.split(/ {2,}/))).toEqual([
    'AGENT|HOST|STATE|SINCE|UNTIL|CPUS FREE|MEM FREE|TASKS|ATTRIBUTES'.split('|'),
    'blue-1|blue-1.host|active|-|-|2.5 of 4|8 GiB of 8 GiB|2|zone=a,disk=ssd'.split('|'),
    'blue-2|same|draining|1970-01-01 00:00:00|1970-01-01 00:10:00|2.5 of 4|8 GiB of 8 GiB|2|-'.split(
      '|',
    ),
    'red-1|same|active|-|-|2.5 of 4|8 GiB of 8 GiB|2|-'.split('|'),
    'red-2|red|gone|1970-01-01 00:00:00|-|-|-|0|-'.split('|'),
    [''],
  ]);
  expect(JSON.parse((await cluster.run('agent', 'ls', '--json')).stdout)).toEqual(all);
});

test('agent ls counts the GPUs of the agents that have any', async () => {
  const agents = [agent('gpu-1', { total: { ...resources, gpus: 4 } }), all[0], all[3]];
  cluster.replies['cluster.agents'] = () => ({ agents, more: false });
  const lines = (await cluster.run('agent', 'ls')).stdout.trimEnd().split('\n');
  expect(lines.map((line) => line.split(/ {2,}/)[7])).toEqual(['GPUS FREE', '0 of 4', '-', '-']);
});

describe('agent drain', () => {
  test.each([
    [['--within', '10m'], { withinSeconds: 600 }],
    [['--within', '0'], { withinSeconds: 0 }],
    [[], {}],
  ])('%j sends the drain request', async (options, more) => {
    await cluster.run('agent', 'drain', 'blue-1', ...options);
    expect(changes()).toEqual([
      { subject: 'cluster.drain', request: { agentId: 'blue-1', ...more } },
    ]);
  });

  test.each([
    [{ attempts: 0 }, 'is drained: no tasks are running'],
    [{ attempts: 1 }, 'is draining; 1 task may run to completion'],
    [
      { drain: { sinceMs: 0, untilMs: Date.now() + 3_630_000 } },
      'is draining; 2 tasks may run for at most 1h',
    ],
    [{ drain: { sinceMs: 0, untilMs: 0 } }, 'is draining; 2 tasks will be killed now'],
  ])('the reply %j is described', async (more, text) => {
    cluster.replies['cluster.drain'] = () => agent('blue-1', more);
    const result = await cluster.run('agent', 'drain', 'blue-1');
    expect(result).toEqual({ exitCode: 0, stdout: `blue-1 ${text}\n`, stderr: '' });
  });

  test.each([
    [{ drain: { sinceMs: 0 }, attempts: 1, serviceInstances: 1 }, 0],
    [{ attempts: 1 }, 1],
  ])('--wait ends at %j with the exit code %i', async (last, exitCode) => {
    const lists = [{}, { drain: { sinceMs: 0 }, attempts: 0, state: 'unreachable' }, last];
    cluster.replies['cluster.agents'] = () => ({ agents: [agent('blue-1', lists.shift())] });
    expect(await cluster.run('agent', 'drain', 'blue-1', '--wait')).toMatchObject({ exitCode });
    expect(lists).toEqual([]);
  });
});

test.each([
  ['undrain', 'blue-2 is back in service: active\n'],
  ['gone', 'blue-2 is marked as gone\n'],
])('agent %s', async (name, stdout) => {
  expect(await cluster.run('agent', name, 'blue-2')).toEqual({ exitCode: 0, stdout, stderr: '' });
  expect(changes()).toEqual([{ subject: `cluster.${name}`, request: { agentId: 'blue-2' } }]);
});

test.each([
  ['blue-1.host', 'blue-1'],
  ['red-1', 'red-1'],
  ['red', 'red-2'],
])('"%s" means %s', async (word, agentId) => {
  await cluster.run('agent', 'gone', word);
  expect(changes()).toMatchObject([{ request: { agentId } }]);
});

test.each([
  ['same', '"same" matches 2 agents: blue-2, red-1'],
  ['blue', '"blue" matches 2 agents: blue-1, blue-2'],
  ['bleu-1', 'There is no agent "bleu-1". Did you mean "blue-1"?'],
  ['', 'There is no agent "".'],
])('"%s" matches no agent or several, and nothing is changed', async (word, message) => {
  const result = await cluster.run('agent', 'gone', word);
  expect(result).toEqual({ exitCode: 1, stdout: '', stderr: `mesozoo: ${message}\n` });
  expect(changes()).toEqual([]);
});

test('a rejected request exits with 1 and the reason', async () => {
  cluster.replies['cluster.undrain'] = () => {
    throw new MesozooError('AGENT_GONE', 'agent "red-2" was marked as gone');
  };
  const result = await cluster.run('agent', 'undrain', 'red-2');
  expect(result).toMatchObject({
    exitCode: 1,
    stderr: 'mesozoo: agent "red-2" was marked as gone\n',
  });
});

test.each([
  [['agent', 'drain'], /missing required argument 'agent'/],
  [['agent', 'drain', 'blue-1', '--within', 'soon'], /Expected a time such as 30, 90s, 5m or 1h\./],
  [['agent', 'drian', 'blue-1'], /unknown command 'drian'/],
])('%j is a usage error, and sends no request', async (args, message) => {
  const result = await cluster.run(...args);
  expect(result.stderr).toMatch(message);
  expect(result.exitCode).toBe(2);
  expect(cluster.requests).toEqual([]);
});

test('agent ls shows what the agents lend', async () => {
  const lending = { lendableCpus: 1.25, lent: { cpus: 2, mem: 64 }, used: { cpus: 1, mem: 8 } };
  cluster.replies['cluster.agents'] = () => ({
    agents: [agent('blue-1', { lending })],
    more: false,
  });
  expect((await cluster.run('agent', 'ls')).stdout).toMatch(/CPUS LENT.*\n.* 2 \(1\.25 lendable\)/);
});
