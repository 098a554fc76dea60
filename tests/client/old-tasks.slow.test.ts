/** Searches, bulk retries and `sacct` on a real master whose history has compacted records. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { MemoryHistory } from '#actors/framework/tasks/history/memory-store.ts';
import { SmallCluster } from '#actors/master/testing/small-cluster.ts';
import type { TaskRecord } from '#actors/ports/history-store.ts';
import { FakeCluster } from '#cli/testing/fake-cluster.ts';
import { limits } from '#protocol/core/limits.ts';
import type { SearchReply, TaskRow } from '#protocol/tasks/task-search.ts';
import { createJob } from '#runtime/storage/history/testing/jobs.ts';

let cluster: SmallCluster;
let history: MemoryHistory;

beforeEach(() => {
  cluster = new SmallCluster();
  history = new MemoryHistory((run) => cluster.world.clock.after(1, run));
  const historyLimits = { timeMs: 1e12, bytesMax: 1e12 };
  const leader = cluster.master('m1', { retention: { count: 0 }, history, historyLimits });
  cluster.lead(leader);
  const agent = cluster.agent('a1', leader);
  agent.onLaunch = ({ attemptId }) => agent.status(attemptId, 'TASK_FAILED', { exitCode: 1 });
});
afterEach(() => expect(cluster.crashes).toEqual([]));

/** Adds the records, and compacts all. */
function compact(records: TaskRecord[] = []): void {
  const change = { nowMs: 1, oldestMs: 0, bytesMax: 1e12, compactBeforeMs: 1e15 };
  history.write({ ...change, records }, () => undefined);
  while (history.summary().hasBacklog) history.write({ ...change, records: [] }, () => undefined);
  expect(history.summary().compactedTasks).toBe(history.summary().tasks);
}

function runUntilArchived(request: Parameters<SmallCluster['submit']>[0]): string {
  const id = cluster.submit(request);
  cluster.world.runUntil(() => cluster.stateInTree(id) === undefined);
  return id;
}

const createJobs = (count: number) => Array.from({ length: count }, (_, at) => createJob(at + 1));
const search = (text: string, more: object = {}) =>
  cluster.ask('task.search', { search: text, ...more }) as unknown as SearchReply;

test('a search gives the same result before, during and after the compaction', () => {
  const plain = runUntilArchived({ name: 'plain' });
  const array = runUntilArchived({ name: 'sweep', array: { indices: '1-3' } });
  const searchAll = () =>
    ['', 'agent:a1', 'swe state:failed', 'state:running', `id:${plain}`, `id:${array}_2`].map(
      (text) => ({ ...search(text, { open: [array] }), listId: '' }),
    );
  const expected = searchAll();
  expect(expected.map(({ found }) => found)).toEqual([4, 4, 3, 0, 1, 1]);
  compact();
  // The index has the records too, until it is rebuilt a minute later.
  expect(searchAll()).toEqual(expected);
  cluster.run(61_000);
  expect(searchAll()).toEqual(expected);
});

test('a search says that it omits old matches, and a narrower one finds them', () => {
  const jobs = createJobs(limits.compactedSearchMatches + 200);
  compact(jobs);
  const { found, omittedBeforeMs } = search('');
  expect(found).toBe(limits.compactedSearchMatches);
  expect(jobs.filter(({ endedAtMs }) => endedAtMs < omittedBeforeMs!)).toHaveLength(200);
  expect(search(jobs[0]!.id).rows).toMatchObject([{ number: 1 }]);
  const failed = search('state:failed');
  expect(failed.found).toBe(jobs.filter(({ state }) => state === 'TASK_FAILED').length);
  expect(failed.omittedBeforeMs).toBeUndefined();
});

test('tasks that have reused a key have a row each, whose id finds them', () => {
  const [first, second] = createJobs(2);
  compact([first!]);
  compact([{ ...second!, id: first!.id }]);
  const rows = search('').rows as TaskRow[];
  expect(rows.map(({ number }) => number)).toEqual([2, 1]);
  expect(search(`id:${rows[1]!.taskId}`).rows).toEqual([rows[1]]);
});

test.each([{ name: 'job' }, { search: 'job' }])('a retry of %j leaves out old tasks', (filter) => {
  runUntilArchived({ name: 'job' });
  search('');
  compact();
  const recent = runUntilArchived({ name: 'job' });
  expect(cluster.ask('task.bulk', { do: 'retry', dryRun: true, ...filter })).toEqual({
    count: 1,
    taskIds: [recent],
  });
});

test.each(['-a', '-u user1,user2,user3', '-s F', '-s R -T'])(
  "sacct %s reads less than without the leader's filters, and prints the same",
  async (options) => {
    compact(Array.from({ length: 200 }, (_, at) => createJob(1 + at * 20)));
    const run = async (isUnfiltered: boolean) => {
      const cli = new FakeCluster();
      let count = 0;
      cli.replies['task.list'] = (request) => {
        const { owners, untilMs, ...unfiltered } = request;
        const page = cluster.ask('task.list', {
          ...(isUnfiltered ? unfiltered : request),
          limit: 20,
        });
        count += (page.tasks as unknown[]).length;
        return page;
      };
      const line = `slurm sacct -S 2023-11-15 -E 2023-11-17 ${options}`;
      return { result: await cli.run(...line.split(' ')), count };
    };
    const [filtered, whole] = [await run(false), await run(true)];
    expect(filtered.result.stdout).toContain('.batch');
    expect(filtered.result).toEqual(whole.result);
    expect(filtered.count).toBeLessThan(whole.count);
  },
);
