import { expect, test } from 'vitest';
import { formatFailure } from '#protocol/tasks/text/format-result.ts';
import { toTerminalStatus } from './attempt.ts';

const limitation = {
  reason: 'REASON_CONTAINER_LIMITATION_MEMORY',
  message: 'Memory limit exceeded: limit 50 MiB',
} as const;

test.each([
  [undefined, false, 'TASK_FINISHED', 'a process was killed: '],
  [undefined, true, 'TASK_FAILED', ''],
  ['timedOut', true, 'TASK_FAILED', 'timed out; a process was killed: '],
  ['requested', false, 'TASK_KILLED', 'exit code 0; a process was killed: '],
] as const)(
  'a kill for memory is named after the stop %s, failsOnOom %s',
  (cause, fails, state, prefix) => {
    const end = { kind: 'exited', exitCode: 0, limitation } as const;
    const status = toTerminalStatus(end, cause && { cause, graceMs: 0 }, 0, fails);
    expect(status.state).toBe(state);
    expect(formatFailure({ attempts: 1, ...status })).toBe(prefix + limitation.message);
  },
);

test.each([
  [{ kind: 'vanished' }, true],
  [{ kind: 'vanished', atMs: 5 }, undefined],
  [{ kind: 'signalled', signal: 'SIGTERM', atMs: 5 }, undefined],
] as const)('the end %j in an earlier boot is a crash of the host: %s', (end, hostCrashed) => {
  const status = toTerminalStatus({ ...end, duringShutdown: true }, undefined, 0, false);
  expect([status.reason, status.hostCrashed]).toEqual(['REASON_AGENT_RESTARTED', hostCrashed]);
});

test('a success whose files may be incomplete is a failure, and no interruption', () => {
  const end = { kind: 'exited', exitCode: 0, mayLackFiles: true } as const;
  const status = toTerminalStatus(end, undefined, 0, false);
  expect(status).toMatchObject({ state: 'TASK_FAILED', reason: 'REASON_COMMAND_EXITED' });
  expect(status).not.toHaveProperty('exitCode');
  expect(formatFailure({ attempts: 1, ...status })).toContain('before its files were synced');
});
