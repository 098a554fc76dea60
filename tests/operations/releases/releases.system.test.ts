/** Starts from the recorded files of the previous release, and refuses those of the one before it. */

import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { TaskState } from '#protocol/tasks/task-states.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { releaseVersion } from '#runtime/process/version.ts';
import { openShell } from '../shell.ts';
import { buildEarlierRelease, PREVIOUS_RELEASE } from './build.ts';

const fixtures = globSync('*[0-9].tgz', { cwd: import.meta.dirname });
const killedFixtures = globSync('*-killed.tgz', { cwd: import.meta.dirname });
const UP = 'mesozoo up --detach --no-example --no-link --masters 1';

test('the latest minor release has a fixture', () => {
  const [major, minor] = releaseVersion.split('.');
  const isUnreleased = releaseVersion.endsWith('.0-dev');
  expect(fixtures).toContain(`${major}.${Number(minor) - Number(isUnreleased)}.0.tgz`);
});

test.each(fixtures)(
  'a cluster starts from %s with all of its state',
  async (fixture) => {
    const { run } = await openShell();
    await run(`tar xzf ${join(import.meta.dirname, fixture)}`);
    await run('mesozoo backup restore backup --passphrase-file passphrase --data restored');
    await run(`export MESOZOO_HISTORY_DAYS=3650; ${UP}`);
    const expected = {
      'zk get /app/colour': 'blue',
      'zk create -s /app/item-': '/app/item-0000000002',
      'role ls': /batch +7/,
      'config get greeter/greeting': 'Hello',
      'cron ls': 'leap',
      'explain ended': 'finished',
      'release held && mesozoo wait held': 'finished',
      'user password ada': await run('cat password'),
      "submit --cpus 0.1 --volume notes -- sh -c 'cat $MESOZOO_VOLUME_NOTES/note'": 'kept',
    };
    for (const [command, output] of Object.entries(expected))
      expect(await run(`mesozoo ${command}`), command).toMatch(output);
    await expect
      .poll(() => run('mesozoo service ls'), { timeout: 120_000, interval: 1000 })
      .toMatch(/idle.* 1\/1/);
    const file = '{name: idle, command: sleep 1000, resources: {cpus: 0.1}}';
    expect(await run(`echo '${file}' | mesozoo service plan -`)).toContain('would not change');
  },
  300_000,
);

test.each(killedFixtures)(
  'a cluster recovers from %s, and ends every task once',
  async (fixture) => {
    const { run, directory } = await openShell();
    await run(`tar xzf ${join(import.meta.dirname, fixture)}`);
    const recorded: { taskId: string; state: TaskState; attemptId?: string }[] = JSON.parse(
      readFileSync(join(directory, 'tasks.json'), 'utf8'),
    );
    expect(new Set(recorded.map(({ state }) => state))).toEqual(
      new Set(['TASK_QUEUED', 'TASK_STAGING', 'TASK_RUNNING', 'TASK_KILLING', 'TASK_FINISHED']),
    );
    await run(`export MESOZOO_HISTORY_DAYS=3650; ${UP} --agents 2 --resources slot:1`);
    await run('mesozoo wait --timeout 200 running gang queued array');
    const list = async (args: string): Promise<TaskView[]> =>
      JSON.parse(await run(`mesozoo ps --all --json ${args}`));
    const elements = await list('--array array');
    expect(elements.map(({ state }) => state)).toEqual(Array(200).fill('TASK_FINISHED'));
    const tasks = [...elements, ...(await list('running gang killing queued'))];
    for (const { taskId, state, attemptId } of recorded)
      expect(tasks.find((task) => task.taskId === taskId)).toMatchObject({
        state: state === 'TASK_KILLING' ? 'TASK_KILLED' : 'TASK_FINISHED',
        // What had finished, or was being killed, has not started again.
        ...((state === 'TASK_FINISHED' || state === 'TASK_KILLING') && { attempt: { attemptId } }),
      });
    await expect
      .poll(() => run('mesozoo service ls'), { timeout: 120_000, interval: 1000 })
      .toMatch(/idle.* 1\/1/);
  },
  400_000,
);

// In this recording, releases 1.0.0, 1.1.0 and 1.2.0 have each left a service and four tasks, named
// by the minor number. No upgrade rewrites their records, so a finalized 1.3 still has them.
test('data of 1.2.0 are refused unchanged, and read once the previous release has finalized them', async () => {
  const previous = `INSTALLATION=${(await buildEarlierRelease(PREVIOUS_RELEASE)).installation};`;
  const { run } = await openShell();
  const expectRefusal = async (command: string, status = 1) =>
    expect(await run(`${command} || echo status $?`), command).toMatch(
      new RegExp(`upgrades only from 1.3.*upgrade finalize.*status ${status}`, 's'),
    );
  const expectRefusedStart = async (data: string) => {
    const hashFiles = () =>
      run(`find ${data} -type f ! -name supervisor.log -exec sha256sum {} + | sort`);
    const before = await hashFiles();
    await expectRefusal(`${UP} --data ${data}`, 65);
    expect(await hashFiles()).toBe(before);
  };
  const up = `export MESOZOO_HISTORY_DAYS=3650; ${UP}`;
  const backup = (verb: string, file: string) =>
    `mesozoo backup ${verb} ${file} --passphrase-file passphrase`;
  await run(`tar xzf ${join(import.meta.dirname, '1.2.0-upgraded.tgz')}`);
  await expectRefusedStart('.mesozoo');

  // The previous release runs the data, but has not finalized them. Queued tasks wait for a slot.
  await run(`${previous} ${up}`);
  await expectRefusal(`mesozoo upgrade ${join(import.meta.dirname, '../../..')}`);
  await run(`echo only for this test >passphrase; ${previous} ${backup('save', 'unfinalized')}`);
  await run(`${previous} mesozoo down`);
  await expectRefusedStart('.mesozoo');
  await expectRefusal(`${backup('restore', 'unfinalized')} --data refused`);
  await run(`${previous} ${backup('restore', 'unfinalized')} --coords 1 --data unfinalized.data`);
  await expectRefusedStart('unfinalized.data');

  await run(`${previous} ${up} && mesozoo upgrade finalize && ${backup('save', 'finalized')}`);
  await run(`${previous} mesozoo down`);
  await run(`${up} --resources slot:3`);
  for (const minor of [0, 1, 2]) {
    const names = ['ended', 'running', 'queued', 'array'].map((kind) => `${kind}-${minor}`);
    await run(`mesozoo wait --timeout 200 ${names.join(' ')}`);
    await expect
      .poll(() => run('mesozoo service ls'), { timeout: 120_000, interval: 1000 })
      .toMatch(new RegExp(`idle-${minor}.* 1/1`));
    expect(await run(`mesozoo service plan idle-${minor}.yaml --json`)).toMatch(/"keep":\s*\[\s*0/);
  }
  expect(JSON.parse(await run('mesozoo status --json 2>/dev/null')).state.warnings).toEqual([]);

  // The coords' identities say 1.2 until they have run, although their snapshots are finalized.
  await run('mesozoo down && mv .mesozoo upgraded');
  await run(`${previous} ${backup('restore', 'finalized')} --coords 1 --data .mesozoo`);
  await run(up);
  expect(await run('mesozoo service ls')).toContain('idle-0');
}, 900_000);
