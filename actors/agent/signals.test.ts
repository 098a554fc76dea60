import { expect, it } from 'vitest';
import type { AttemptId } from '#protocol/core/ids.ts';
import { AgentWorld } from './testing/world.ts';

it('sends a signal once, even if the message is repeated, and only to a running attempt', () => {
  const world = AgentWorld.registered();
  world.processes.onSignal = () => undefined;
  const attemptId = 'a.1' as AttemptId;
  const order = (requestId: string) =>
    world.sendFromMaster({ type: 'signal', requestId, attemptId, signal: 'SIGUSR1', to: 'all' });
  order('1');
  world.launch('a.1');
  for (const requestId of ['2', '2', '3']) order(requestId);
  expect(world.messages('signalled').map(({ found }) => found)).toEqual([false, true, true, true]);
  expect(world.processes.all.get('a.1')?.signals).toEqual(['SIGUSR1', 'SIGUSR1']);
});

it('sends the warning signal before the deadline, even across a restart', () => {
  const world = AgentWorld.registered();
  world.processes.onSignal = () => undefined;
  const info = { completion_warning: { signal: 'SIGUSR2', before: { nanoseconds: 20e9 } } };
  world.launch('a.1', { timeoutMs: 60_000, killGraceMs: 30_000, info });
  const { signals } = world.processes.all.get('a.1')!;
  world.crash();
  world.restart();
  world.run(35_000);
  expect(signals).toEqual([]);
  world.run(10_000);
  expect(signals).toEqual(['SIGUSR2']);
  world.run(20_000);
  expect(signals).toEqual(['SIGUSR2', 'SIGTERM']);
});

it('keeps a raised time limit across a restart, and ignores a stale one', () => {
  const world = AgentWorld.registered();
  world.processes.onSignal = () => undefined;
  world.launch('a.1', { timeoutMs: 60_000, killGraceMs: 30_000 });
  const attemptId = 'a.1' as AttemptId;
  world.sendFromMaster({ type: 'amend', attemptId, revision: 2, timeoutMs: 200_000 });
  world.sendFromMaster({ type: 'amend', attemptId, revision: 1, timeoutMs: 70_000 });
  world.run(100_000);
  expect(world.messages('amended')).toMatchObject([{ revision: 2 }]);
  const { signals } = world.processes.all.get('a.1')!;
  world.crash();
  world.restart();
  world.run(90_000);
  expect(signals).toEqual([]);
  world.run(15_000);
  expect(signals).toEqual(['SIGTERM']);
});

it('continues a suspended attempt that it kills, so that it can handle SIGTERM', () => {
  const world = AgentWorld.registered();
  world.processes.onSignal = () => undefined;
  world.launch('a.1', { timeoutMs: 60_000 });
  const attemptId = 'a.1' as AttemptId;
  world.sendFromMaster({ type: 'amend', attemptId, revision: 1, isSuspended: true });
  world.run(100_000);
  world.sendFromMaster({ type: 'kill', attemptId, graceMs: 30_000 });
  world.run(1_000);
  expect(world.processes.all.get('a.1')!.signals).toEqual(['SIGSTOP', 'SIGTERM', 'SIGCONT']);
});

function launchWithWarning(timeoutMs?: number) {
  const world = AgentWorld.registered();
  world.processes.onSignal = () => undefined;
  const info = { completion_warning: { signal: 'SIGUSR1', before: { nanoseconds: 20e9 } } };
  world.launch('a.1', { timeoutMs, killGraceMs: 30_000, info });
  const kill = (warningMs?: number) => {
    const attemptId = 'a.1' as AttemptId;
    world.sendFromMaster({
      type: 'kill',
      attemptId,
      graceMs: 30_000,
      ...(warningMs && { warningMs }),
    });
    world.run(1_000);
  };
  return { world, kill, signals: world.processes.all.get('a.1')!.signals };
}

it('warns an evicted attempt once, and keeps its time across repeated kills and a restart', () => {
  const { world, kill, signals } = launchWithWarning();
  kill(20_000);
  world.run(4_000);
  kill(20_000);
  world.crash();
  world.restart();
  world.run(12_000);
  expect(signals).toEqual(['SIGUSR1']);
  world.run(4_000);
  expect(signals).toEqual(['SIGUSR1', 'SIGTERM']);
  world.run(30_000);
  expect(signals[2]).toBe('SIGKILL');
});

it('reports exit code 0 after the warning of an eviction as a kill', () => {
  const { world, kill } = launchWithWarning();
  kill(20_000);
  world.processes.end('a.1', { kind: 'exited', exitCode: 0 });
  world.sendFromMaster({ type: 'acknowledge', attemptId: 'a.1' as AttemptId, number: 1 });
  world.run(1_000);
  expect(world.messages('status').at(-1)!.update.state).toBe('TASK_KILLED');
});

it("does not let a user's kill wait for the time after a warning", () => {
  const { kill, signals } = launchWithWarning();
  kill(20_000);
  kill();
  expect(signals).toEqual(['SIGUSR1', 'SIGTERM']);
});

it('neither repeats the warning of a time limit nor extends the limit for an eviction', () => {
  const { world, kill, signals } = launchWithWarning(22_000);
  world.run(6_000);
  kill(20_000);
  world.run(16_000);
  expect(signals).toEqual(['SIGUSR1', 'SIGTERM']);
});
