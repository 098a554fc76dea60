import { Command } from 'commander';
import { expect, test, vi } from 'vitest';
import type { Platform } from './context.ts';
import { connectCommand } from './run-command.ts';

const IN_TASK = { MESOZOO_AGENT_URL: 'http://127.0.0.1:5051', MESOZOO_TASK_TOKEN: 'token' };

test.each([
  ['in a task waits out an outage', IN_TASK, [300_000, 300_000, 0]],
  ['of a person keeps its timeouts', {}, [undefined, 30_000, 0]],
])('sbatch %s', async (_, env, expectedMs) => {
  const call = vi.fn();
  const platform = { env, connect: async () => ({ call }) } as unknown as Platform;
  const connection = await connectCommand(platform, new Command(), 'sbatch');
  for (const options of [{}, { retryTimeoutMs: 30_000 }, { retryTimeoutMs: 0 }])
    await connection.call('task.list', {}, options);
  expect(call.mock.calls.map(([, , options]) => options.retryTimeoutMs)).toEqual(expectedMs);
});
