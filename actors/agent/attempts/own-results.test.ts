/** Which ends during a stop are a command's own (docs/design/tasks.md#time-to-save). */
import { describe, expect, it, vi } from 'vitest';
import type { AttemptId } from '#protocol/core/ids.ts';
import { AgentWorld, launchMessage } from '../testing/world.ts';

const attemptId = 'a.1' as AttemptId;
const WARNING = { completion_warning: { signal: 'SIGUSR1', before: { nanoseconds: 20e9 } } };

/** The process survives every signal. */
function start(info: object = {}, timeoutMs?: number) {
  const world = AgentWorld.registered({ tasksAtStop: () => 'requeue' });
  world.processes.onSignal = () => undefined;
  const trackStop = vi.fn();
  Object.assign(world.processes, { trackStop });
  const message = launchMessage(attemptId, { info, killGraceMs: 30_000, timeoutMs });
  world.sendFromMaster({ ...message, prerequisites: [{ kind: 'directory', path: '/home/ada' }] });
  world.run(50);
  const end = (exitCode: number, isUnaffected?: true) => {
    world.processes.end(attemptId, { kind: 'exited', exitCode, isUnaffected });
    world.run(1000);
    return world.states(attemptId).at(-1);
  };
  return { world, trackStop, end };
}

const evict = (world: AgentWorld) =>
  world.sendFromMaster({ type: 'kill', attemptId, graceMs: 30_000, warningMs: 20_000 });

describe.each<[string, object, (world: AgentWorld) => unknown]>([
  ['a shutdown', {}, (world) => world.stop()],
  ['a shutdown with a warning', WARNING, (world) => world.stop()],
  ['a kill', {}, (world) => world.kill(attemptId, 30_000)],
  ['an eviction with a warning', WARNING, evict],
])('in %s', (_, info, interrupt) => {
  it.each([
    [0, true, /FINISHED/],
    [3, true, /FAILED/],
    [0, undefined, /KILLED|LOST/],
  ] as const)('the exit code %d, unaffected: %s, is %s', (exitCode, isUnaffected, state) => {
    const { world, trackStop, end } = start(info);
    interrupt(world);
    world.run(3000);
    expect(trackStop).toHaveBeenCalledOnce();
    expect(end(exitCode, isUnaffected)).toMatch(state);
  });

  it('a command that has ended has its grace period for what follows its exit', () => {
    const variables = [{ name: 'MESOZOO_RANK', value: '0' }];
    const { world, end } = start({ ...info, command: { value: 'x', environment: { variables } } });
    const probe = vi.spyOn(world.processes, 'probeDirectory').mockImplementation(() => undefined);
    end(3);
    interrupt(world);
    world.run(3000);
    probe.mock.lastCall![1]({} as never);
    world.run(50);
    expect(world.states(attemptId)).toEqual(['TASK_RUNNING', 'TASK_FAILED']);
  });
});

it('a restarted agent keeps the result, and does not begin to track the stop again', () => {
  const { world, trackStop, end } = start(WARNING);
  evict(world);
  world.run(3000);
  world.crash();
  world.restart();
  world.run(20_000);
  expect(trackStop).toHaveBeenCalledOnce();
  expect(end(0, true)).toBe('TASK_FINISHED');
});

it('a command that has exceeded its time limit has failed', () => {
  const { world, end } = start({}, 1000);
  world.run(3000);
  expect(end(0, true)).toBe('TASK_FAILED');
});

describe('one of several ranks', () => {
  const variables = [{ name: 'MESOZOO_RANKS', value: '2' }];
  const startRank = () => start({ command: { value: 'x', environment: { variables } } });
  const kill = (world: AgentWorld, gang?: 'running' | 'ended') => {
    world.sendFromMaster({ type: 'kill', attemptId, graceMs: 30_000, ...(gang && { gang }) });
    world.run(1000);
  };

  it.each<[string, (world: AgentWorld) => unknown, string]>([
    ['a shutdown', (world) => world.stop(), 'TASK_FINISHED'],
    ['a kill', (world) => kill(world, 'running'), 'TASK_FINISHED'],
    ['a kill by a master of release 1.5', (world) => kill(world), 'TASK_KILLED'],
  ])('ends unaffected in %s', (_, interrupt, state) => {
    const { world, end } = startRank();
    interrupt(world);
    world.run(3000);
    expect(end(0, true)).toBe(state);
  });

  it('is not affected by the signals that follow the end of its gang', () => {
    const { world } = startRank();
    const endStopTracking = vi.fn();
    Object.assign(world.processes, { endStopTracking });
    kill(world, 'running');
    expect(endStopTracking).not.toHaveBeenCalled();
    kill(world, 'ended');
    expect(endStopTracking).toHaveBeenCalledOnce();
  });
});
