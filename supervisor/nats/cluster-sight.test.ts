import { expect, it } from 'vitest';
import { countGone } from './cluster-sight.ts';

it('an agent that is gone for good is not waited for, unless another has its name now', () => {
  const agents = [
    { agentId: 'agent-1-aa', state: 'gone' },
    { agentId: 'agent-2-bb', state: 'gone' },
    { agentId: 'agent-2-cc', state: 'unreachable' },
    { agentId: 'agent-30-dd', state: 'gone' },
  ] as const;
  expect(countGone(agents, 3)).toBe(1);
});
