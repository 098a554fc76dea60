/**
 * Of many concurrent launches only a few are passed to the executor, where they can no longer be
 * cancelled.
 */
import { expect, it } from 'vitest';
import type { AttemptId } from '#protocol/core/ids.ts';
import { NOTHING } from '#protocol/resources/resources.ts';
import { AgentWorld } from '../testing/world.ts';

it('an attempt abandoned in the queue never starts, and hanging launches do not block the others for long', () => {
  const world = AgentWorld.registered();
  const asked: string[] = [];
  world.processes.launch = ({ sandbox }) => void asked.push(sandbox);
  for (let number = 1; number <= 11; number++)
    world.launch(`t${number}.1`, { resources: { ...NOTHING, cpus: 0.1 } });
  expect(asked).toHaveLength(8);
  world.sendFromMaster({ type: 'abandon', attemptId: 't9.1' as AttemptId });
  world.kill('t10.1', 0);
  world.run(1000);
  expect(asked.slice(8)).toEqual(['t11.1']);
  expect(world.states('t10.1').at(-1)).toBe('TASK_KILLED');
});
