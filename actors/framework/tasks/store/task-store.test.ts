/** Tests the writes for the changes of one turn, and their order. */
import { expect, test } from 'vitest';
import type { TaskId } from '../../../../protocol/core/ids.ts';
import { submitRequest } from '../../../../protocol/tasks/task-request.ts';
import { type TaskPhase, taskChart } from '../model/chart.ts';
import type { Task } from '../model/task.ts';
import { TaskBook } from './task-store.ts';

let orders = 0;
function taskOf(id: string, value: TaskPhase): Task {
  return {
    id: id as TaskId,
    owner: 'local',
    order: ++orders,
    submittedAtMs: 0,
    request: submitRequest.parse({ name: 't', command: 'true' }),
    chart: taskChart.restore({
      value,
      context: { attemptsLeft: 1, killRequested: false, held: false },
    }),
    attempts: 0,
    history: [],
    openDependencies: 0,
    pins: 0,
  };
}

function written(book: TaskBook): string[] {
  return [...book.takeChanges([])].map((group) => {
    const { op, path } = group[0]!;
    return `${op} ${path.replace('/state', '').split('/').at(-1)}`;
  });
}

test('a task that was launched is written after all others', () => {
  const book = new TaskBook();
  const waits = taskOf('waits', 'queued');
  const other = taskOf('other', 'running');
  for (const task of [waits, other]) book.addRecovered(task);
  book.changed(waits, 'TASK_BLOCKED');
  book.changed(other, 'TASK_RUNNING');
  book.writeLast(waits);
  expect(written(book)).toEqual(['set other', 'set waits']);
});

test('a new task overwrites an orphan that was removed in the same turn', () => {
  const book = new TaskBook();
  for (const id of ['key', 'other']) book.removeOrphan(id as TaskId);
  book.addNew(taskOf('key', 'queued'));
  expect(written(book)).toEqual(['set key', 'delete other']);
});
