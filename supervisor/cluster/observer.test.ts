import { expect, it } from 'vitest';
import { countGone } from './observer.ts';

it('does not wait for a gone agent, unless another agent now has its name', () => {
  const agents = [
    { agentId: 'agent-1-aa', state: 'gone' },
    { agentId: 'agent-2-bb', state: 'gone' },
    { agentId: 'agent-2-cc', state: 'unreachable' },
    { agentId: 'agent-30-dd', state: 'gone' },
  ] as const;
  expect(countGone(agents, 3)).toBe(1);
});
