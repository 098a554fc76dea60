/** Long output comes from the agent whenever the master grants that, and its errors are reported. */
import { crc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import { type ErrorCode, MesozooError } from '#protocol/core/errors.ts';
import { FakeCluster, FakeTask, taskView } from '../testing/fake-cluster.ts';

const TEXT = Array.from({ length: 100_000 }, (_, index) => `${index}\n`).join('');
const MASTER_BYTES = 1_000;

/** `beforeRead` may change what is stored, or refuse a read at the agent. */
function createOutput(beforeRead: (offset: number, grant: unknown) => void = () => undefined) {
  const cluster = new FakeCluster({ skipsWaits: true });
  const task = new FakeTask(cluster, taskView({ taskId: 't1', state: 'TASK_RUNNING' }));
  task.step('TASK_FINISHED');
  task.view = { ...task.view, attempt: { ...task.view.attempt!, startedAtMs: 1 } };
  const stored = { bytes: Buffer.from(TEXT), keptFrom: 0, grants: 0, mayHaveGap: false };
  cluster.replies['task.output'] = (range) => {
    const offset = Math.max(Number(range.offset), stored.keptFrom);
    const access = { agentId: 'a1', hostname: 'vm', grant: ++stored.grants };
    const data = stored.bytes.subarray(offset, offset + MASTER_BYTES);
    return { data, offset, size: stored.bytes.length, access, mayHaveGap: stored.mayHaveGap };
  };
  cluster.replies['task.at.files-a1'] = (range) => {
    const offset = Number(range.offset);
    beforeRead(offset, range.grant);
    if (offset < stored.keptFrom) throw new MesozooError('NO_OUTPUT');
    const data = stored.bytes.subarray(offset, offset + Number(range.length));
    return { data, crc32: crc32(data), size: stored.bytes.length };
  };
  return { stored, logs: () => cluster.run('logs', '--stdout', 't1') };
}

test('the master is asked once', async () => {
  const { stored, logs } = createOutput();
  const { exitCode, stdout } = await logs();
  expect([exitCode, stdout === TEXT, stored.grants]).toEqual([0, true, 1]);
});

test('output that may have a gap is printed, and the reader fails', async () => {
  const { stored, logs } = createOutput();
  stored.mayHaveGap = true;
  const { exitCode, stdout, stderr } = await logs();
  expect([exitCode, stdout === TEXT]).toEqual([1, true]);
  expect(stderr).toContain('a part may be missing');
});

test('a grant that has expired is replaced', async () => {
  const { stored, logs } = createOutput((offset, grant) => {
    if (offset > 200_000 && grant === 1) throw new MesozooError('AUTH_FAILED');
  });
  const { exitCode, stdout } = await logs();
  expect([exitCode, stdout === TEXT, stored.grants]).toEqual([0, true, 2]);
});

test.each<ErrorCode>(['BAD_REQUEST', 'NOT_ALLOWED', 'AUTH_FAILED', 'NO_FILE'])(
  'a lasting %s of the agent fails the command',
  async (code) => {
    const { exitCode, stdout, stderr } = await createOutput(() => {
      throw new MesozooError(code, 'the cause');
    }).logs();
    expect([exitCode, TEXT.startsWith(stdout)]).toEqual([1, true]);
    expect(stderr).toContain('the cause');
  },
);

test('bytes that are dropped during the read are counted', async () => {
  const { stored, logs } = createOutput(() => {
    stored.keptFrom = 5_000;
  });
  const { exitCode, stdout, stderr } = await logs();
  expect([exitCode, stdout === TEXT.slice(0, MASTER_BYTES) + TEXT.slice(5_000)]).toEqual([1, true]);
  expect(stderr).toContain('4000 bytes of the stdout');
});

test('output that is deleted during the read is an error', async () => {
  const { stored, logs } = createOutput(() => {
    stored.bytes = Buffer.alloc(0);
  });
  expect(await logs()).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('shortened') });
});

test('a follower waits for an agent that has reported the end, and is still registering', async () => {
  const cluster = new FakeCluster({ skipsWaits: true });
  const task = new FakeTask(cluster, taskView({ taskId: 't1', state: 'TASK_RUNNING' }));
  task.step('TASK_RUNNING');
  let refusals = 0;
  cluster.replies['task.output'] = ({ offset }) => {
    if (task.view.state === 'TASK_RUNNING') task.step('TASK_FINISHED');
    task.view = { ...task.view, attempt: { ...task.view.attempt!, startedAtMs: 1 } };
    if (++refusals <= 3) throw new MesozooError('NO_OUTPUT');
    return { data: Buffer.from('late\n').subarray(Number(offset)), offset, size: 5 };
  };
  expect(await cluster.run('logs', '-f', '--stdout', 't1')).toMatchObject({
    exitCode: 0,
    stdout: 'late\n',
  });
});
