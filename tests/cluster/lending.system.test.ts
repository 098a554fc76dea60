/** Lending with real processes and cgroups, from the command line. Needs root for `cpu.idle`. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { openShell } from '../operations/shell.ts';

const PATIENT = { timeout: 60_000, interval: 500 };

test('tasks with default resources borrow cpus, survive a failover, and are promoted or evicted', async () => {
  const { run, directory, env } = await openShell();
  // The estimate is fixed, because other tests may leave this host no idle cpu.
  Object.assign(env, { MESOZOO_CPUS: '2', MESOZOO_MEM: '1024', MESOZOO_LENDABLE_CPUS: '2' });
  await run('mesozoo up --detach --no-example --no-link --coords 1 --masters 2 --agents 1');
  const submit = (name: string, options = '') =>
    run(
      `mesozoo submit -d --name ${name} ${options} -- 'echo ${name} >> starts; until [ -e ${name}.gate ]; do sleep 0.5; done'`,
    );
  const describeTasks = async () => {
    const tasks: TaskView[] = JSON.parse(await run('mesozoo ps --all --json'));
    return Object.fromEntries(
      tasks.map(({ name, state, attempt }) => [
        name,
        state === 'TASK_RUNNING' && attempt!.revocable ? 'revocable' : state,
      ]),
    );
  };
  const expectTasks = (states: Record<string, string>) =>
    expect.poll(describeTasks, PATIENT).toMatchObject(states);

  await submit('owner1');
  await submit('owner2');
  await submit('first', '--revocable');
  await submit('large', '--mem 700');
  await submit('second', '--revocable');
  await expectTasks({ first: 'revocable', large: 'TASK_QUEUED', second: 'revocable' });
  expect(await run('mesozoo explain second')).toContain('It is revocable');

  const getLeader = async () =>
    JSON.parse(await run('mesozoo status --json 2>/dev/null')).state.leader;
  const { masterId, epoch } = await getLeader();
  const { children } = JSON.parse(await run('cat .mesozoo/processes.json'));
  process.kill(
    children.find(({ name }: { name: string }) => masterId.startsWith(name)).pid,
    'SIGKILL',
  );
  await expect.poll(async () => (await getLeader()).epoch, PATIENT).toBeGreaterThan(epoch);

  await run('touch owner1.gate');
  await expectTasks({ first: 'TASK_RUNNING', large: 'TASK_QUEUED', second: 'revocable' });
  await run('touch owner2.gate');
  await expectTasks({ first: 'TASK_RUNNING', large: 'TASK_RUNNING', second: 'TASK_QUEUED' });
  expect(await run('mesozoo explain second')).toContain('Attempt 1 has used no retry');

  await run('touch first.gate large.gate second.gate && mesozoo wait first large second');
  const starts = readFileSync(join(directory, 'starts'), 'utf8').trim().split('\n');
  expect(starts.sort()).toEqual(['first', 'large', 'owner1', 'owner2', 'second', 'second']);
}, 240_000);
