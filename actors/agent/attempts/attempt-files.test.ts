import { expect, test, vi } from 'vitest';
import type { AttemptId } from '#protocol/core/ids.ts';
import type { TaskFiles } from '../../ports/task-files.ts';
import type { Attempt } from '../model/attempt.ts';
import { AgentWorld } from '../testing/world.ts';
import { storeResults } from './attempt-files.ts';

test.each([
  ['requested', 'request'],
  ['agentShutdown', 'nodeFailure'],
])('the output of a job with the stop cause %s blames: %s', (cause, stop) => {
  const finalize = vi.fn();
  const info = { task_id: {}, command: { output: { endReport: {} } } };
  const attempt = { task: { info }, stopping: { cause } } as Attempt;
  storeResults(
    { finalize } as unknown as TaskFiles,
    attempt,
    () => ({ state: 'TASK_LOST' }),
    vi.fn(),
  );
  expect(finalize.mock.lastCall![0].causes).toMatchObject({ stop });
});

test('the output of a job that ends while its agent is down still blames the preemption', () => {
  const world = AgentWorld.registered();
  world.processes.onSignal = () => undefined;
  const output = { endReport: { number: 1, hostname: 'host-1' } };
  world.launch('a.1', { info: { command: { value: 'true', output } } });
  const attemptId = 'a.1' as AttemptId;
  world.sendFromMaster({ type: 'kill', attemptId, graceMs: 30_000, cause: 'preemption' });
  world.run(1_000);
  world.crash();
  world.processes.end('a.1', { kind: 'exited', exitCode: 1 });
  const finalize = vi.fn();
  const rotation = { start: vi.fn(), ended: vi.fn() };
  const files = { open: vi.fn(), reclaimDisk: vi.fn(), measureDisk: vi.fn(), rotation, finalize };
  world.morePorts = { files: files as unknown as TaskFiles };
  world.restart();
  expect(finalize.mock.lastCall![0].causes).toMatchObject({ stop: 'preemption' });
});
