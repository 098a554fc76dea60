/**
 * Tasks that exist only in the history, through the command line on a real cluster: after kill -9
 * and after the loss of a disk.
 */
import { execFile } from 'node:child_process';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { startCluster, type TestCluster } from './harness.ts';

const program = resolve(import.meta.dirname, '../../cli/launcher/mesozoo.mjs');
const pollOptions = { timeout: 90_000, interval: 300 };
let cluster: TestCluster;

beforeAll(async () => {
  const env = { MESOZOO_ENDED_TASKS_IN_TREE: '0' };
  cluster = await startCluster({ coords: 1, masters: 2, agents: 1, env });
}, 120_000);
afterAll(() => cluster?.stop(), 60_000);

/** Returns the command's stdout. `script` is passed as a single argument. */
function mesozoo(commandLine: string, script?: string, variables = {}): Promise<string> {
  const args = [
    program,
    ...commandLine.split(' '),
    ...(script === undefined ? [] : ['--', script]),
  ];
  const env = { ...process.env, ...variables, MESOZOO_NATS: cluster.natsUrl };
  return new Promise((done) => {
    execFile(process.execPath, args, { env, cwd: cluster.directory }, (_, stdout) =>
      done(stdout),
    ).stdin!.end();
  });
}
const json = async (commandLine: string) => JSON.parse(await mesozoo(`${commandLine} --json`));
const expectOutput = (commandLine: string, text: string) =>
  expect.poll(() => mesozoo(commandLine), pollOptions).toBe(text);
const expectBothCopies = (tasks: number) =>
  expect
    .poll(() => json('status history'), pollOptions)
    .toMatchObject({ tasksInTree: 0, copies: [{ tasks }, { tasks }] });

it('the history survives the loss of the leader and its disk, and a crash of all processes', async () => {
  const once = () => mesozoo('submit --key nightly -n once', 'echo run >>once');
  await once();
  const flaky = 'if [ -e seen ]; then echo $WORD; else touch seen; echo reason; exit 1; fi';
  await mesozoo('submit --retry 2 -n flaky', flaky, { WORD: 'fine' });
  await mesozoo('submit --array 8-11 -n sweep', 'echo $MESOZOO_INDEX; [ $MESOZOO_INDEX != 9 ]');
  await expectBothCopies(7);

  const leader = await cluster.leadingMaster();
  await cluster.kill(leader);
  rmSync(join(cluster.directory, leader), { recursive: true });
  await expectOutput('logs --try 1 flaky', 'reason\n');
  await expectOutput('logs 2', 'fine\n');
  await expectOutput('logs sweep', '8\n9\n10\n11\n');
  await expectOutput('logs sweep_[10-20]', '10\n11\n');
  await expectOutput('logs sweep --state failed', '9\n');
  expect(await json('ps --since yesterday --state failed')).toMatchObject([{ name: 'sweep' }]);
  expect(await json('ps 3_[8-9]')).toMatchObject([{ exitCode: 0 }, { exitCode: 1 }]);
  expect(await mesozoo('explain flaky')).toMatch(/CPU TIME.*\n1 .* 1\n2 .* 0\n/);
  cluster.start(leader);
  await expectBothCopies(7);

  await cluster.crashAndRestart();
  await expectBothCopies(7);
  await once();
  expect(readFileSync(join(cluster.directory, 'once'), 'utf8')).toBe('run\n');
  expect(await json('usage --by user')).toMatchObject([{ owner: 'local', tasks: 6, finished: 5 }]);
  // The retry gets the next task number and the original environment.
  await mesozoo('retry flaky');
  await expectOutput('logs 4', 'fine\n');
}, 300_000);

it('a changed byte on each master is repaired from the other', async () => {
  const masters = ['master-1', 'master-2'];
  const words = ['AAAAAAAA', 'CCCCCCCC'];
  for (const word of words) await mesozoo(`submit -n ${word[0]}`, `echo ${word}`);
  await expectBothCopies(10);
  const files = masters.map((name) => join(cluster.directory, name, 'history.sqlite'));
  for (const [at, file] of files.entries()) {
    await cluster.kill(masters[at]!);
    // Closing moves the write-ahead log into the file.
    const database = new DatabaseSync(file);
    database.exec('VACUUM');
    database.close();
    const bytes = readFileSync(file);
    bytes.write('B', bytes.indexOf(words[at]!) + 4);
    writeFileSync(file, bytes);
  }
  for (const name of masters) cluster.start(name);
  const countIntact = (file: string) => {
    const database = new DatabaseSync(file, { readOnly: true, timeout: 5_000 });
    const rows = database.prepare('SELECT body FROM tasks').all();
    database.close();
    return words.filter((word) => rows.some(({ body }) => String(body).includes(`echo ${word}`)))
      .length;
  };
  await expect.poll(() => files.map(countIntact), pollOptions).toEqual([2, 2]);
  await expect.poll(() => json('status history'), pollOptions).toMatchObject({ warnings: [] });
  expect(await json('ps A')).toMatchObject([{ request: { command: 'echo AAAAAAAA' } }]);
}, 300_000);
