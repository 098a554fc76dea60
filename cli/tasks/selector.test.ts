import { expect, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { selectTasks } from './selector.ts';

test('a timeout while looking up an element\'s array is not reported as "no such task"', async () => {
  const find = (_: Connection, word: string) =>
    Promise.reject(new MesozooError(word === 'sweep' ? 'TIMEOUT' : 'NO_TASK'));
  await expect(selectTasks({} as Connection, 'sweep_7', find)).rejects.toMatchObject({
    code: 'TIMEOUT',
  });
});
