import { expect, test } from 'vitest';
import { defaultTiming } from '../config/options.ts';
import type { Agent } from '../model/agent.ts';
import type { Launch } from '../model/launch.ts';
import { LaunchDispatcher, type LaunchDispatcherDeps } from './dispatcher.ts';

test('a kill is neither sent nor resent before it is committed', () => {
  const effects: (() => void)[] = [];
  const sent: string[] = [];
  const dispatcher = new LaunchDispatcher({
    clock: { monotonicMs: () => 0 },
    timing: defaultTiming,
    leader: { isReachable: () => true },
    agents: { isActive: () => true },
    writes: { afterCommit: (effect: () => void) => effects.push(effect) },
    messenger: { send: (_: string, { type }: { type: string }) => sent.push(type) },
  } as unknown as LaunchDispatcherDeps);
  const launch = {
    isCommitted: true,
    chart: { value: 'killing' },
    framework: { launchOwner: {} },
    info: {},
    killGraceMs: 0,
  } as Launch;
  const agent = { attempts: new Map([[launch.attemptId, launch]]) } as Agent;
  dispatcher.kill(launch);
  dispatcher.resend(agent, true);
  expect(sent).toEqual([]);
  for (const effect of effects) effect();
  dispatcher.resend(agent, true);
  expect(sent).toEqual(['kill', 'kill']);
});
