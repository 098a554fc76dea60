import { describe, expect, it } from 'vitest';
import { testCommands, testIsolation, testRecovery } from './commands.ts';
import { ExecutorFixture } from './fixture.ts';

describe('the executor process', () => {
  const at = new ExecutorFixture({});

  // `su` and `runuser` kill their child two seconds after SIGTERM.
  it.each([
    'su -s /bin/sh nobody -c',
    'runuser -u nobody -- sh -c',
    'setpriv --reuid nobody sh -c',
  ])('lets a server below `%s` save its work', async (launcher) => {
    const server = 'trap "sleep 2.5; echo saved; exit" TERM; echo ready; sleep 900 & wait';
    const { task, handle, ended } = await at.start(`${launcher} '${server}'; echo next`);
    at.agent.executor.terminate!(handle, undefined);
    await ended;
    expect(at.agent.output(task)).toBe('ready\nsaved\n');
  });

  it('finds a server that waits in sigwait', async () => {
    const program = [
      'import signal, subprocess',
      'worker = subprocess.Popen("read _; echo done", shell=True, stdin=subprocess.PIPE)',
      'signal.pthread_sigmask(signal.SIG_BLOCK, [15]); print("ready", flush=True)',
      'signal.sigwait([15]); worker.communicate()',
    ];
    const { task, handle, ended } = await at.start(`python3 -c '${program.join('\n')}'`);
    at.agent.executor.terminate!(handle, undefined);
    await ended;
    expect(at.agent.output(task)).toBe('ready\ndone\n');
  });

  testCommands(at);
  testRecovery(at);
});

describe('the executor sandbox, as root', () => {
  const at = new ExecutorFixture({ sandbox: true });
  testCommands(at);
  testIsolation(at);
  testRecovery(at);
});

describe('the executor sandbox, without root', () => {
  const at = new ExecutorFixture({ sandbox: true, user: 'nobody' });
  testCommands(at);
  testIsolation(at);
});
