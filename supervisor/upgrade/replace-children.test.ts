import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { DataDirectory } from '../config/data-directory.ts';
import { replaceChildren } from './replace-children.ts';

/** Replaces one agent, which the leader reports in these states in turn. Returns the state at its stop. */
async function replaceAgent(states: string[], timeoutMs: number) {
  const data = new DataDirectory(mkdtempSync(join(tmpdir(), 'mesozoo-replace-')));
  onTestFinished(() => rmSync(data.path, { recursive: true }));
  let state: string | undefined;
  let stateAtStop: string | undefined;
  const agent = {
    name: 'agent-1',
    isAdopted: true,
    identity: { pid: process.pid },
    stop: async () => {
      stateAtStop = state;
    },
    start: () => writeFileSync(data.resolve('agent-1.started'), ''),
  };
  const observe = async () => {
    state = states.shift() ?? state;
    return {
      agents: [
        { agentId: 'local', state },
        { agentId: 'remote', state: 'active' },
      ],
    };
  };
  const deps = {
    data,
    timeoutMs,
    reporter: { success: () => undefined },
    cluster: { list: (kind: string) => (kind === 'agent' ? [agent] : []) },
    host: { isLocalAgent: (agentId: string) => agentId === 'local' },
    observer: { observe },
    stopping: new AbortController().signal,
  };
  await replaceChildren(deps as never, () => true);
  return stateAtStop;
}

test('an agent is stopped once it has registered with the new leader', async () => {
  expect(await replaceAgent([...Array(5).fill('registering'), 'active'], 600_000)).toBe('active');
});

test('an agent that cannot register is replaced all the same', async () => {
  expect(await replaceAgent(['unreachable'], 400)).toBe('unreachable');
});
