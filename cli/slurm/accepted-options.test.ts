/** An option that a command accepts is read, or listed as a preference with its reason. */
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { FakeCluster, taskView } from '../testing/fake-cluster.ts';
import type { SlurmCommand } from './command.ts';
import { parseDefinitions } from './getopt.ts';

/** Collects the sources of a module and of all that it imports from Slurm's commands. */
function readSources(path: string, sources = new Map<string, string>()): Map<string, string> {
  if (sources.has(path) || !path.startsWith(import.meta.dirname)) return sources;
  const text = readFileSync(path, 'utf8');
  // A definition is no use.
  sources.set(path, text.replace(/(\boptions:|_OPTIONS =)\s+('[^']*'|`[^`]*`)/g, ''));
  for (const [, name] of text.matchAll(/from '(\.[^']+)'/g))
    readSources(join(dirname(path), name!), sources);
  return sources;
}

const directory = join(import.meta.dirname, 'commands');

test.each(readdirSync(directory).filter((name) => !/\.test\.|^listing/.test(name)))(
  '%s reads each option that is no preference',
  async (file) => {
    const path = join(directory, file);
    const source = [...readSources(path).values()].join('');
    const commands = Object.values<SlurmCommand>(await import(path)).filter((one) => one.usage);
    expect(commands).not.toEqual([]);
    for (const { options, ignored = {}, refused = {} } of commands) {
      const listNames = (text: string) => parseDefinitions(text, false).map(({ name }) => name);
      expect(listNames(options).filter((name) => !source.includes(`'${name}'`))).toEqual([]);
      const all = listNames([options, ...Object.keys({ ...ignored, ...refused })].join(' '));
      expect(all).toEqual([...new Set(all)]);
      expect(Object.values(ignored)).not.toContain('');
    }
  },
);

function createCluster(env: Record<string, string> = {}): FakeCluster {
  const cluster = new FakeCluster();
  const task = taskView({ taskId: 'a', number: 7, state: 'TASK_QUEUED' });
  cluster.env = env;
  cluster.workingDirectory = () => ({ directory: () => '/proc', umask: 0o22 });
  cluster.replies['cluster.agents'] = () => ({ agents: [], more: false });
  cluster.replies['task.submit'] = () => task;
  cluster.replies['task.get'] = () => task;
  cluster.replies['task.list'] = () => ({ tasks: [task], more: false });
  cluster.replies['task.kill'] = () => task;
  return cluster;
}

const hasSent = ({ requests }: FakeCluster, name: string) =>
  requests.some(({ subject }) => subject.endsWith(name));

test.each([
  ['-d afterok:7 --kill-on-invalid-dep=no', {}, 'is always cancelled; remove the option'],
  ['--kill-on-invalid-dep=maybe', {}, 'expected yes or no'],
  ['-M other', {}, "No cluster 'other' known"],
  ['', { SBATCH_CLUSTERS: 'other' }, "No cluster 'other' known"],
  ['', { SLURM_CLUSTERS: 'other' }, "No cluster 'other' known"],
  ['--deadline now+1hour -t 90', {}, 'choose a later deadline'],
  ['--deadline now+2hours --begin now+1hour -t 90', {}, 'choose a later deadline'],
])('sbatch refuses #SBATCH %s with %o', async (line, env, message) => {
  const cluster = createCluster(env);
  cluster.stdin = `#!/bin/sh\n#SBATCH ${line}\n`;
  const result = await cluster.run('slurm', 'sbatch');
  expect(result).toMatchObject({ exitCode: 1, stderr: expect.stringContaining(message) });
  expect(hasSent(cluster, 'task.submit')).toBe(false);
});

test.each([
  '--kill-on-invalid-dep=YES --wait-all-nodes=1 --use-min-nodes',
  '-M other -M mz',
  '--deadline now+1hour -t 90 --time-min 30',
])('sbatch obeys #SBATCH %s without a warning', async (line) => {
  const cluster = createCluster();
  cluster.stdin = `#!/bin/sh\n#SBATCH ${line}\n`;
  expect(await cluster.run('slurm', 'sbatch')).toMatchObject({ exitCode: 0, stderr: '' });
});

test.each([
  [{}, '7', true],
  [{ SCANCEL_STATE: 'RUNNING' }, '7', false],
  [{ SCANCEL_STATE: 'PENDING' }, '-t RUNNING 7', false],
  [{ SCANCEL_STATE: 'RUNNING' }, '-t PENDING 7', true],
  [{ SCANCEL_QOS: 'high' }, '7', false],
  [{ SCANCEL_INTERACTIVE: 'true' }, '7', false],
  [{ SLURM_CLUSTERS: 'other' }, '7', false],
])('with %o, scancel %s cancels a pending job: %s', async (env, line, isCancelled) => {
  const cluster = createCluster(env);
  await cluster.run('slurm', 'scancel', ...line.split(' '));
  expect(hasSent(cluster, 'task.kill')).toBe(isCancelled);
});

test('--help gives the reason for a preference', async () => {
  const { stdout } = await createCluster().run('slurm', 'sbatch', '--help');
  expect(stdout).toContain('--mail-type, --mail-user: no mail is sent');
});
