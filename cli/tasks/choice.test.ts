import { expect, test } from 'vitest';
import { MesozooError } from '../../protocol/core/errors.ts';
import type { Connection } from '../../runtime/nats/client-connection.ts';
import { choose } from './choice.ts';

test('a failure while the array of an element is looked for is not told as "no such task"', async () => {
  const find = (_: Connection, word: string) =>
    Promise.reject(new MesozooError(word === 'sweep' ? 'TIMEOUT' : 'NO_TASK'));
  await expect(choose({} as Connection, 'sweep_7', find)).rejects.toMatchObject({
    code: 'TIMEOUT',
  });
});
