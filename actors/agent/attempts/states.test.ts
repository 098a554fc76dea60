/** The attempt's chart, as the visualizer sees it, says why a task has not started or not ended. */
import { expect, it, vi } from 'vitest';
import { statePath } from '#protocol/cluster/state-path.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { NOTHING } from '#protocol/resources/resources.ts';
import type { Inspection, WatchableActor } from '../../ports/inspection.ts';
import { AgentWorld, launchMessage } from '../testing/world.ts';

const small = { resources: { ...NOTHING, cpus: 0.1 } };

function start({ hasHealthCheck = false } = {}) {
  const world = new AgentWorld();
  const charts = new Map<string, WatchableActor>();
  const events: string[] = [];
  const register = (actor: WatchableActor) => {
    if (actor.kind === 'attempt') {
      charts.set(actor.id, actor);
      actor.watch(({ type }) => events.push(type));
    }
    return { unregister: () => undefined };
  };
  world.morePorts = { inspection: { active: true, register } as Inspection };
  world.hostUsage.hasHealthCheck = hasHealthCheck;
  world.lead('m1', 10);
  world.start();
  world.run(1000);
  return { world, events, stateOf: (id: string) => statePath(charts.get(id)!.snapshot().value) };
}

/** Returns a world in which the command of `a.1` has failed, and the probe of its host hangs. */
function startFinalizing({ isKilledFirst = false } = {}) {
  const started = start();
  const { world } = started;
  const command = {
    value: 'x',
    environment: { variables: [{ name: 'MESOZOO_RANK', value: '1' }] },
  };
  const prerequisites = [{ kind: 'directory', path: '/home/ada' }] as const;
  world.sendFromMaster({ ...launchMessage('a.1', { info: { command } }), prerequisites });
  world.run(50);
  const probe = vi.spyOn(world.processes, 'probeDirectory').mockImplementation(() => undefined);
  if (isKilledFirst) world.kill('a.1', 100);
  else world.processes.end('a.1', { kind: 'exited', exitCode: 1 });
  world.run(1000);
  const answer = () => {
    probe.mock.lastCall![1]({} as never);
    world.run(50);
  };
  return { ...started, answer };
}

it('an attempt that does not wait makes no transition for waiting or finalizing', () => {
  const { world, events } = start();
  world.launch('a.1');
  world.run(50);
  world.processes.end('a.1', { kind: 'exited', exitCode: 0 });
  world.run(50);
  expect(events).toEqual(['LAUNCH_ALLOWED', 'STARTED', 'EXITED', 'ACKNOWLEDGED']);
});

it('waits for its predecessor in a series', () => {
  const { world, stateOf } = start();
  world.launch('a.1');
  world.launch('b.1', { info: { series: 'a.1' } });
  world.run(10);
  expect(stateOf('b.1')).toBe('waiting.forPredecessor');
  world.processes.end('a.1', { kind: 'exited', exitCode: 0 });
  world.run(10);
  expect(stateOf('b.1')).toBe('running');
});

it('waits for a launch slot, and then for a reading of the host', () => {
  const { world, stateOf } = start({ hasHealthCheck: true });
  world.launch('failing.1', small);
  world.run(50);
  world.processes.launch = () => undefined;
  for (let number = 1; number <= 11; number++) world.launch(`t${number}.1`, small);
  world.kill('t9.1', 0);
  const waits = () => ['t10.1', 't11.1'].map(stateOf);
  expect(waits()).toEqual(Array(2).fill('waiting.forLaunchSlot'));
  world.hostUsage.readingMs = 3000;
  world.processes.end('failing.1', { kind: 'exited', exitCode: 1 });
  world.run(2000);
  expect(waits()).toEqual(Array(2).fill('waiting.forHostReading'));
  world.run(3000);
  expect(waits()).toEqual(Array(2).fill('launching'));
});

it('waits for its group, and after a restart for the registration', () => {
  const { world, stateOf } = start();
  const group = ['a.1', 'b.1'] as AttemptId[];
  const membership = { executor: 'e.1' as AttemptId, executorId: 'e', isCustom: false, group };
  world.sendFromMaster({ ...launchMessage('a.1'), membership });
  world.run(50);
  expect(stateOf('a.1')).toBe('waiting.forGroup');
  world.answers = false;
  world.restart();
  expect(stateOf('a.1')).toBe('waiting.forRegistration');
  world.answers = true;
  world.run(10_000);
  expect(stateOf('a.1')).toBe('waiting.forGroup');
});

it('is finalizing between its exit and its last update', () => {
  const { world, stateOf, answer } = startFinalizing();
  expect([stateOf('a.1'), world.states('a.1').at(-1)]).toEqual(['finalizing', 'TASK_RUNNING']);
  answer();
  expect([stateOf('a.1'), world.states('a.1').at(-1)]).toEqual(['forgotten', 'TASK_FAILED']);
});

it.each([false, true])('stays finalizing with a kill; before the exit: %s', (isKilledFirst) => {
  const { world, stateOf, answer } = startFinalizing({ isKilledFirst });
  const signal = vi.spyOn(world.processes, 'signal');
  world.kill('a.1', 0);
  world.run(3000);
  expect([stateOf('a.1'), world.states('a.1').at(-1)]).toEqual(['finalizing', 'TASK_KILLING']);
  expect(signal).not.toHaveBeenCalled();
  answer();
  expect(stateOf('a.1')).toBe('forgotten');
});
