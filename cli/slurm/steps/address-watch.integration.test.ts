import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { AGENT_URL_VARIABLE, TASK_TOKEN_VARIABLE } from '#protocol/agents/task-relay.ts';
import { MesozooError } from '#protocol/core/errors.ts';

test('a refused query is reported, and a refused requeue ends the step', async () => {
  const refusal = { error: new MesozooError('NOT_ALLOWED', 'it is refused').toBody() };
  const replies = [refusal, { request: {} }, refusal];
  const agent = createServer((_, response) =>
    response.setHeader('content-type', 'application/json').end(JSON.stringify(replies.shift())),
  );
  await once(agent.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(agent.address() as AddressInfo).port}`;
  const script = `import { watchLocalAddress } from './address-watch.ts';
    process.stdin.resume();
    await watchLocalAddress({ localAddress: '203.0.113.77' }, 't1');`;
  const step = spawn(process.execPath, ['--input-type=module', '-e', script], {
    cwd: import.meta.dirname,
    env: { [AGENT_URL_VARIABLE]: url, [TASK_TOKEN_VARIABLE]: 'token' },
  });
  onTestFinished(() => {
    step.kill();
    agent.close();
  });
  const [errors, [exitCode]] = await Promise.all([text(step.stderr), once(step, 'exit')]);
  expect(errors).toMatch(/warning: .* and it is refused\n.*\n.*cannot be requeued: it is refused/);
  expect(exitCode).toBe(1);
}, 60_000);
