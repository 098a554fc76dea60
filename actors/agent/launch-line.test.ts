/** Many launches at once: only a few are with the executor, where nothing can hold them back any more. */
import { expect, it } from 'vitest';
import type { AttemptId } from '../../protocol/core/ids.ts';
import { NOTHING } from '../../protocol/resources/resources.ts';
import { AgentWorld } from './testing/world.ts';

it('what is given up in line never starts, and launches that hang hold up nobody for long', () => {
  const world = AgentWorld.registered();
  const asked: string[] = [];
  world.processes.launch = ({ sandbox }) => void asked.push(sandbox);
  for (let number = 1; number <= 11; number++)
    world.launch(`t${number}.1`, { resources: { ...NOTHING, cpus: 0.1 } });
  expect(asked).toHaveLength(8);
  world.order({ type: 'giveUp', attemptId: 't9.1' as AttemptId });
  world.kill('t10.1', 0);
  world.run(1000);
  expect(asked.slice(8)).toEqual(['t11.1']);
  expect(world.states('t10.1').at(-1)).toBe('TASK_KILLED');
});
