import { expect, test } from 'vitest';
import type { Columns } from '#actors/ports/history-store.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { searchRequest } from '#protocol/tasks/task-search.ts';
import { parseQuery } from './query.ts';
import { ResultList } from './result-list.ts';
import { ScanResult } from './scan.ts';

function finish<Result>(steps: Steps<Result>): { result: Result; count: number } {
  for (let count = 0; ; count++) {
    const step = steps.next();
    if (step.done) return { result: step.value, count };
  }
}

const tasks = Array.from({ length: 20_000 }, (_, index): Columns => {
  const scattered = (index * 7919) % 20_000;
  return {
    id: `t${index}`,
    number: (index * 13) % 20_000,
    position: 0,
    array: '',
    name: `n${scattered % 900}`,
    queue: 'q',
    owner: 'ada',
    agentId: '',
    state: 'TASK_FINISHED',
    endedAtMs: scattered,
  };
});

test.each([
  ['age', (a: Columns, b: Columns) => b.number - a.number],
  ['ended', (a: Columns, b: Columns) => b.endedAtMs - a.endedAtMs],
  [
    'name',
    (a: Columns, b: Columns) => +(a.name > b.name) - +(a.name < b.name) || b.number - a.number,
  ],
])('a long list by %s is sorted in many steps, and equals a plain sort', (sort, compare) => {
  const result = new ScanResult(parseQuery('', { me: 'ada', nowMs: 0 }));
  finish(result.addTasks(tasks));
  const request = searchRequest.parse({ sort });
  const { result: list, count } = finish(ResultList.of(result, request));
  expect(count).toBeGreaterThan(4);
  expect(finish(list.window({ ...request, limit: tasks.length }, [])).result.page).toEqual(
    tasks.toSorted(compare),
  );
});
