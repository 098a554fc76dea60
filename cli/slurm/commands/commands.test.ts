/** What the differential test cannot show as one ordinary user, or without waiting. */
import { expect, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AttemptView } from '#protocol/tasks/task-views.ts';
import { FakeCluster, taskView } from '../../testing/fake-cluster.ts';
import type { SlurmContext } from '../command.ts';
import { Options } from '../getopt.ts';
import { runStepInJob } from '../interactive/enter-job.ts';
import { Job } from '../job.ts';
import { listSteps } from '../records/job-steps.ts';
import { EMPTY_REPORT, type StepRecord } from '../records/report.ts';
import type { Caller } from '../steps/step.ts';

const attempt: AttemptView = {
  ...{ attemptId: 'a.1', agentId: 'n1', hostname: 'n1', stagedAtMs: 0 },
  resources: { cpus: 1, mem: 32, disk: 0, gpus: 0, ports: [] },
  ...{ suspendedMs: 30_000, suspensions: [[10_500, 40_500]], suspendedAtMs: 60_500 },
};
const suspended = taskView({ taskId: 'a', state: 'TASK_RUNNING', attempt });

test.each([
  ['before a suspension', { startSeconds: 1, elapsedSeconds: 5 }, 5],
  ['across it', { startSeconds: 5, elapsedSeconds: 45 }, 15],
  ['after it', { startSeconds: 40, elapsedSeconds: 7 }, 7],
  ['that is suspended again', { startSeconds: 5, pid: 9 }, 25],
])('the elapsed time of a step %s is the time that it ran', (_, times, seconds) => {
  const steps = [{ nodes: '0', pid: 0, status: 0, ...times } as StepRecord];
  const [step] = listSteps(new Job(suspended), { ...EMPTY_REPORT, steps });
  expect(step!.elapsedSeconds).toBe(seconds);
});

test('srun starts no step in a suspended job', async () => {
  const request = async () => ({ tasks: [suspended], more: false });
  const call = {
    connect: async () => ({ call: request }),
  } as unknown as SlurmContext;
  await expect(
    runStepInJob(call, '1', new Options([]), ['true'], { env: {} } as Caller),
  ).rejects.toThrow('it is suspended');
});

test('sbatch says that its job exists if it fails after the submission', async () => {
  const cluster = new FakeCluster();
  cluster.workingDirectory = () => ({ directory: () => '/proc', umask: 0o22 });
  cluster.replies['cluster.agents'] = () => ({ agents: [], more: false });
  cluster.replies['task.submit'] = () => ({ taskId: 'a', number: 7, state: 'TASK_QUEUED' });
  cluster.replies['task.get'] = () => {
    throw new MesozooError('AUTH_FAILED');
  };
  const { stderr } = await cluster.run('slurm', 'sbatch', '--wrap', 'true');
  expect(stderr).toContain('job 7 was submitted');
});

test("sshare's EffectvUsage is the user's part of the account's RawUsage", async () => {
  const cluster = new FakeCluster();
  const shares = [
    { role: 'lab', user: 'ada', usageCpuSeconds: 10, effectiveUsage: 0.99 },
    { role: 'lab', user: 'bob', usageCpuSeconds: 30, effectiveUsage: 0.01 },
    { role: 'other', user: 'bob', usageCpuSeconds: 60, effectiveUsage: 1 },
  ];
  cluster.replies['role.shares'] = () => ({ shares, more: false });
  const { stdout } = await cluster.run('slurm', 'sshare', '-anPAlab', '-oUser,RawU,Effectv');
  expect(stdout).toBe('|40|0.400000\nada|10|0.250000\nbob|30|0.750000\n');
});

test.each([
  'squeue -o %Z',
  'squeue -o %all',
  'squeue -O StdOut:99',
  'squeue --json',
  'squeue --yaml',
  'scontrol show job',
  'sacct -P -o WorkDir',
])('%s prints no control character of a job', async (line) => {
  const cwd = '/d\u001b[31mRED\u009b\nline';
  const { request } = suspended;
  const task = taskView({
    taskId: 'a',
    state: 'TASK_RUNNING',
    attempt,
    submittedAtMs: Date.now(),
    request: { ...request, cwd, output: { stdout: 'o' } as never },
  });
  const cluster = new FakeCluster();
  cluster.replies['cluster.agents'] = () => ({ agents: [], more: false });
  cluster.replies['task.list'] = () => ({ tasks: [task], more: false });
  const { stdout, stderr } = await cluster.run('slurm', ...line.split(' '));
  expect(stdout, stderr).toContain('[31mRED');
  expect(stdout).not.toMatch(/[^\P{Cc}\n]|\nline/u);
});
