/**
 * What Slurm's commands say about ended jobs, on a real master in virtual time. The expectations are
 * those of Slurm 22.05.8 with a short MinJobAge, which the differential test cannot wait for.
 */
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { MemoryHistory } from '#actors/framework/tasks/history/memory-store.ts';
import { SmallCluster } from '#actors/master/testing/small-cluster.ts';
import { FakeCluster } from '#cli/testing/fake-cluster.ts';
import { type ErrorBody, MesozooError } from '#protocol/core/errors.ts';

const INVALID = {
  exitCode: 1,
  stdout: '',
  stderr: 'slurm_load_jobs error: Invalid job id specified\n',
};
const printed = (stdout: string) => ({ exitCode: 0, stdout, stderr: '' });

let cluster: SmallCluster;
let leader: ReturnType<SmallCluster['master']>;

/** Job 1 and array 2 (3, 4) have ended. Of array 5 (6, 7), the second element runs. Job 8 is held. */
beforeEach(() => {
  cluster = new SmallCluster();
  const history = new MemoryHistory((run) => cluster.world.clock.after(1, run));
  leader = cluster.master('m1', { retention: { count: 0 }, history });
  cluster.lead(leader);
  const agent = cluster.agent('a1', leader);
  agent.onLaunch = ({ attemptId }) =>
    /^live.*_2\./.test(attemptId) ? agent.run(attemptId) : agent.finish(attemptId);
  const array = { indices: '1-2', numbered: true };
  const ended = [cluster.submit({ name: 'job' }), cluster.submit({ name: 'ended', array })];
  cluster.submit({ name: 'live', array });
  cluster.submit({ name: 'held', held: true });
  cluster.run(2000);
  cluster.world.runUntil(() => ended.every((id) => cluster.stateInTree(id) === undefined));
});
afterEach(() => expect(cluster.crashes).toEqual([]));

function run(line: string) {
  const client = new FakeCluster();
  client.workingDirectory = () => ({ directory: () => '/proc', umask: 0o22 });
  for (const name of ['task.list', 'task.get', 'task.explain', 'task.kill'])
    client.replies[name] = (request) => {
      const reply = cluster.ask(name, request);
      const error = reply.error as ErrorBody | undefined;
      if (error) throw new MesozooError(error.code, error.message);
      return reply;
    };
  return client.run('slurm', ...line.split(' '));
}

function setClientClock(offsetMs: number): void {
  const now = vi.spyOn(Date, 'now').mockReturnValue(cluster.world.clock.wallMs() + offsetMs);
  onTestFinished(() => now.mockRestore());
}

describe.each([
  ['ahead', 86_400_000],
  ['behind', -86_400_000],
])("with a client's clock that is a day %s,", (_, offsetMs) => {
  test('a job is remembered for MinJobAge', async () => {
    cluster.world.clock.suspend(280_000);
    setClientClock(offsetMs);
    for (const id of ['1', '2', '2_1', '2_9', '3', '6'])
      expect(await run(`squeue -h -j ${id}`), id).toEqual(printed(''));
    expect(await run('squeue -h -tall -j1 -o%T')).toEqual(printed('COMPLETED\n'));
    expect(await run('squeue -h -tall -Si -o%i')).toEqual(printed('1\n2_1\n2_2\n5_1\n5_2\n8\n'));
    expect((await run('scontrol show job 1')).stdout).toContain('JobState=COMPLETED');
  });

  test('and is then forgotten, except by sacct', async () => {
    cluster.world.clock.suspend(301_000);
    setClientClock(offsetMs);
    for (const options of ['-j1', '-hj1', '-tall -j1', '--json -j1', '-j2', '-j2_1', '-j3', '-j6'])
      expect(await run(`squeue ${options}`), options).toEqual(INVALID);
    for (const id of ['1', '2', '5_1'])
      expect(await run(`scontrol show job ${id}`), id).toEqual(INVALID);
    for (const options of ['-j1,2', '-s -j1', '-j1 --only-job-state', '-tall -j5_1', '-j8 -nother'])
      expect(await run(`squeue -h ${options}`), options).toEqual(printed(''));
    for (const options of ['-tall', '-tall -j1,5,8'])
      expect(await run(`squeue -h -Si -o%i ${options}`), options).toEqual(printed('5_2\n8\n'));
    expect(await run('sacct -nPX -oJobID -j1,2')).toEqual(printed('1\n2_1\n2_2\n'));
  });
});

test('a job in a missing part of the history is unavailable, and not invalid', async () => {
  // The successor must have no time to copy the history.
  leader.kill();
  cluster.failOver(leader);
  const unavailable = 'Unable to contact slurm controller: the leading master lacks a part';
  for (const waitMs of [0, 31_000]) {
    cluster.run(waitMs);
    // JupyterHub's batchspawner matches this at the start, and keeps the server.
    for (const line of ['squeue -j1', 'squeue -j3', 'scontrol show job 1'])
      expect((await run(line)).stderr, line).toMatch(
        RegExp(`^slurm_load_jobs error: ${unavailable}`),
      );
    for (const line of [
      ...['show job 5_1', 'hold 1', 'requeue 1', 'write batch_script 1'].map(
        (words) => `scontrol ${words}`,
      ),
      'scontrol update JobId=8 Dependency=afterok:1',
      'srun --jobid 1 true',
      'scancel 1',
    ])
      expect(await run(line), line).toMatchObject({
        exitCode: 1,
        stderr: expect.stringContaining(unavailable),
      });
  }
  // The other jobs of a command are not affected.
  await run('scancel 1 8');
  expect(await run('squeue -h -tall -j1,8 -o%T')).toEqual(printed('CANCELLED\n'));
  cluster.ask('task.history', { acceptLoss: true });
  expect(await run('squeue -j1')).toEqual(INVALID);
});
