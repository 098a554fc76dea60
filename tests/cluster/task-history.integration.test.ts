/** Tasks that only the history has, on a real cluster and as a user types it: after kill -9, and with a disk lost. */
import { execFile } from 'node:child_process';
import { readFileSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { startCluster, type TestCluster } from './harness.ts';

const program = resolve(import.meta.dirname, '../../cli/launcher/mesozoo.mjs');
const patiently = { timeout: 90_000, interval: 300 };
let cluster: TestCluster;

beforeAll(async () => {
  const env = { MESOZOO_ENDED_TASKS_IN_TREE: '0' };
  cluster = await startCluster({ coords: 1, masters: 2, agents: 1, env });
}, 120_000);
afterAll(() => cluster?.stop(), 60_000);

/** What it prints. `script` is one argument. */
function mesozoo(words: string, script?: string, variables = {}): Promise<string> {
  const args = [program, ...words.split(' '), ...(script === undefined ? [] : ['--', script])];
  const env = { ...process.env, ...variables, MESOZOO_NATS: cluster.natsUrl };
  return new Promise((done) => {
    execFile(process.execPath, args, { env, cwd: cluster.directory }, (_, stdout) =>
      done(stdout),
    ).stdin!.end();
  });
}
const json = async (words: string) => JSON.parse(await mesozoo(`${words} --json`));
const prints = (words: string, text: string) =>
  expect.poll(() => mesozoo(words), patiently).toBe(text);
const bothHave = (tasks: number) =>
  expect
    .poll(() => json('history'), patiently)
    .toMatchObject({ tasksInTree: 0, copies: [{ tasks }, { tasks }] });

it('outlives its leader and that one’s disk, and then all processes', async () => {
  const once = () => mesozoo('submit --key nightly -n once', 'echo run >>once');
  await once();
  const flaky = 'if [ -e seen ]; then echo $WORD; else touch seen; echo reason; exit 1; fi';
  await mesozoo('submit --retry 2 -n flaky', flaky, { WORD: 'fine' });
  await mesozoo('submit --array 8-11 -n sweep', 'echo $MESOZOO_INDEX; [ $MESOZOO_INDEX != 9 ]');
  await bothHave(7);

  const leader = await cluster.leadingMaster();
  await cluster.kill(leader);
  rmSync(join(cluster.directory, leader), { recursive: true });
  await prints('logs --try 1 flaky', 'reason\n');
  await prints('logs 2', 'fine\n');
  await prints('logs sweep', '8\n9\n10\n11\n');
  await prints('logs sweep_[10-20]', '10\n11\n');
  await prints('logs sweep --state failed', '9\n');
  expect(await json('ps --since yesterday --state failed')).toMatchObject([{ name: 'sweep' }]);
  expect(await json('ps 3_[8-9]')).toMatchObject([{ exitCode: 0 }, { exitCode: 1 }]);
  expect(await mesozoo('explain flaky')).toMatch(/CPU TIME.*\n1 .* 1\n2 .* 0\n/);
  cluster.start(leader);
  await bothHave(7);

  await cluster.crashAndRestart();
  await bothHave(7);
  await once();
  expect(readFileSync(join(cluster.directory, 'once'), 'utf8')).toBe('run\n');
  expect(await json('usage --by user')).toMatchObject([{ owner: 'local', tasks: 6, finished: 5 }]);
  // With the next number, and the environment of then.
  await mesozoo('retry flaky');
  await prints('logs 4', 'fine\n');
}, 300_000);
