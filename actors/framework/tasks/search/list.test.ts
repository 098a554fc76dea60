import { expect, test } from 'vitest';
import type { Steps } from '../../../../protocol/mesos/long-messages.ts';
import { searchRequest } from '../../../../protocol/task-search.ts';
import type { Columns } from '../../../history-store.ts';
import { SearchList } from './list.ts';
import { Found } from './scan.ts';
import { readSearch } from './words.ts';

function finish<Result>(steps: Steps<Result>): { result: Result; count: number } {
  for (let count = 0; ; count++) {
    const step = steps.next();
    if (step.done) return { result: step.value, count };
  }
}

const tasks = Array.from({ length: 20_000 }, (_, index): Columns => {
  const scattered = (index * 7919) % 20_000;
  return {
    ...{ id: `t${index}`, number: index, position: 0, array: '', name: `n${scattered % 900}` },
    ...{ queue: 'q', owner: 'ada', agentId: '', state: 'TASK_FINISHED', endedAtMs: scattered },
  };
});

test.each([
  ['age', (a: Columns, b: Columns) => b.number - a.number],
  ['ended', (a: Columns, b: Columns) => b.endedAtMs - a.endedAtMs],
  [
    'name',
    (a: Columns, b: Columns) => +(a.name > b.name) - +(a.name < b.name) || b.number - a.number,
  ],
])(
  'a long list by %s is made in many steps, and equals one sorted at a stroke',
  (sort, compare) => {
    const found = new Found(readSearch('', { me: 'ada', nowMs: 0 }));
    for (const task of tasks) found.addTask(task);
    const request = searchRequest.parse({ sort });
    const { result: list, count } = finish(SearchList.of(found, request));
    expect(count).toBeGreaterThan(4);
    expect(finish(list.window({ ...request, limit: tasks.length })).result.ids).toEqual(
      tasks.toSorted(compare).map(({ id }) => id),
    );
  },
);
