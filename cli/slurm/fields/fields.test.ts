/** What the differential test cannot show with two equal nodes that are always up. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import type { AgentEntry } from '#protocol/cluster/agent-api.ts';
import { taskView } from '../../testing/fake-cluster.ts';
import { computeAllocation } from '../allocation.ts';
import type { SlurmContext } from '../command.ts';
import { sbatch } from '../commands/sbatch.ts';
import { sinfo } from '../commands/sinfo.ts';
import { readOptions } from '../getopt.ts';
import { Job, toJobState } from '../job.ts';
import { formatHostList, formatSlurmTime, hostList } from '../values.ts';
import { describePartition } from './descriptions.ts';
import { getUnixAccount } from './job-values.ts';

afterEach(() => {
  vi.unstubAllEnvs();
  vi.useRealTimers();
});

test.each([
  'n1',
  'n[1-3,7],gpu[08-11]',
  'n[9-10]',
  'n[2,1]',
  'n[1,1]',
  'vm,vm,vm1',
  '10.0.0.[1-2]',
  'n[1,02]',
])('the host list %s is expanded and compressed again', (text) =>
  expect(formatHostList(hostList.read(text)!)).toBe(text),
);

test('relative times are as short as their distance allows', () => {
  vi.useFakeTimers({ now: Date.UTC(2027, 0, 4, 12) });
  vi.stubEnv('SLURM_TIME_FORMAT', 'relative');
  expect(
    [-2, -1, 0, 1, 6, 7, 366].map((days) => formatSlurmTime(Date.UTC(2027, 0, 4 + days, 8, 30))),
  ).toEqual([
    '2 Jan 08:30',
    'Ystday 08:30',
    '08:30:00',
    'Tomorr 08:30',
    'Sun 08:30',
    '11 Jan 08:30',
    '5 Jan 2028',
  ]);
});

test.each([
  ['a.1', 'RUNNING'],
  ['a.1p', 'CONFIGURING'],
])('a job that is staged as the attempt %s is %s', (attemptId, state) => {
  const resources = { cpus: 1, mem: 32, disk: 0, gpus: 0, ports: [] };
  const attempt = { attemptId, agentId: 'n1', hostname: 'n1', resources, stagedAtMs: 0 };
  expect(toJobState(taskView({ taskId: 'a', state: 'TASK_STAGING', attempt }))).toBe(state);
});

const createAgent = (
  hostname: string,
  cpus: number,
  rest: Partial<AgentEntry> = {},
): AgentEntry => {
  const total = { cpus, mem: 1024, disk: 0, gpus: 0, ports: [] };
  return {
    agentId: hostname,
    hostname,
    state: 'active',
    attributes: {},
    attempts: 0,
    total,
    available: total,
    ...rest,
  };
};
const roles = [
  { role: 'lab', settings: { timeoutSecondsDefault: 1800, timeoutSecondsMax: 172_800 } },
  { role: 'lab/a', isSet: true, settings: {} },
];
const agents = [
  createAgent('n10', 8),
  createAgent('n9', 4),
  createAgent('n11', 4, {
    state: 'unreachable',
    host: 'n11',
    downSinceMs: 5,
    drain: { sinceMs: 0 },
  }),
  createAgent('n12', 4, { state: 'unreachable' }),
];

test.each([
  ['-o %N/%t/%c', ['n11/drain/4', 'n[9-10]/idle/4+', 'n12/down/4']],
  ['-e -t idle -S -c,N -o %N/%c', ['n10/8', 'n[9,11]/4']],
  ['-t idle&drain -o %N', ['n11']],
  ['-p default,lab/a -o %R,%l,%L', ['default,infinite,n/a', 'lab/a,2-00:00:00,30:00']],
  ['-d -o %N', ['n12']],
  ['-r -o %N', ['n[9-11]']],
  ['-R -o %N/%E/%H', ['n11/Drained/1970-01-01T00:00:00', 'n12/Not responding/Unknown']],
])('sinfo %s', async (line, expected) => {
  const printed: string[] = [];
  const call = {
    platform: { env: {} },
    connect: async () => ({
      call: async () => ({ agents, roles }),
    }),
    print: (lines: string[]) => printed.push(...lines),
  } as unknown as SlurmContext;
  await sinfo.run(call, readOptions(`-h -p default ${line}`.split(' '), sinfo).options, []);
  expect(printed).toEqual(expected);
});

test.each([
  ['lab/a', { DefMemPerCPU: 2048 }],
  ['other', { DefMemPerNode: 'UNLIMITED' }],
])('the partition %s has %j', (name, memory) => {
  const settings = { weight: 1, priority: 0, memMiBPerCpuDefault: 2048 };
  const lines = describePartition(name, [], (role) => (role === 'lab' ? settings : undefined));
  expect(lines.at(-1)).toEqual({ ...memory, MaxMemPerNode: 'UNLIMITED' });
});

test('an account and its group may come from a name service', () => {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-getent-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  vi.stubEnv('PATH', directory);
  const find = (owner: string) =>
    getUnixAccount(new Job(taskView({ taskId: 'a', state: 'TASK_QUEUED', owner })));
  expect(find('without-getent')).toEqual({});
  const script = `#!/bin/sh
case "$1 $3" in
  'passwd cy@ad.example.org' | 'passwd 600000001') echo 'cy@ad.example.org:*:600000001:600000513:::' ;;
  'group 600000513') echo 'domain users:*:600000513:' ;;
esac`;
  writeFileSync(join(directory, 'getent'), script, { mode: 0o755 });
  expect(find('cy@ad.example.org')).toEqual({
    uid: 600000001,
    gid: 600000513,
    group: 'domain users',
  });
  // getent takes such a name for a uid.
  expect(find('600000001')).toEqual({});
});

test.each([
  ['-n8', { nodes: 2 }],
  ['-c8', { nodes: 1 }],
  ['-N3', { nodes: 3 }],
  ['-N2 -w a', { constraints: [{ in: ['a', 'b'] }] }],
])('sbatch %s counts on a host that is down only if it must', (line, expected) => {
  const down = createAgent('large', 8, { state: 'unreachable', downSinceMs: 0 });
  const all = [down, createAgent('a', 4), createAgent('b', 4)];
  const { options } = readOptions(line.split(' '), sbatch);
  expect(computeAllocation(options, all, () => undefined)).toMatchObject(expected);
});

test('the reason of a job names the nodes that are down', () => {
  const job = new Job(taskView({ taskId: 'a', state: 'TASK_QUEUED' }));
  Object.assign(job, { waitingFor: 'agents', downNodes: ['n1', 'n2'] });
  expect(job.reasonText).toBe('ReqNodeNotAvail, UnavailableNodes:n[1-2]');
});
