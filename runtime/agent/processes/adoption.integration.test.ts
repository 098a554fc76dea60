/** Tests agent recovery after the agent process is killed with SIGKILL. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { ProcessEnd, ProcessIdentity } from '#actors/ports/processes.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import { CgroupManager } from '../cgroups/cgroup-manager.ts';
import { isGone, readStat } from '../linux/proc.ts';
import { TemporaryDirectories } from '../sandbox/temporary.ts';
import { LinuxProcesses } from './processes.ts';

const node = join(import.meta.dirname, '../../../node_modules/.bin/node');
const launcher = join(import.meta.dirname, 'testing/launcher.ts');

let root: string;
let cgroups: CgroupManager;
let next: LinuxProcesses | undefined;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'mesozoo-adoption-'));
  cgroups = new CgroupManager({ data: root });
});
afterEach(async () => {
  await expect.poll(() => [...cgroups.listAndPrune()], { timeout: 30_000 }).toEqual([]);
  next?.close();
  rmSync(root, { recursive: true, force: true, maxRetries: 5 });
});

function agent(dieAfterMs: string, command: string) {
  return spawn(node, [launcher, root, 'task.1', dieAfterMs, '/bin/sh', '-c', command], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
}

function endOf(identity: ProcessIdentity): Promise<ProcessEnd> {
  return new Promise((done) => next!.watch('task.1', identity, done));
}

describe('an agent that is killed with -9', () => {
  it('leaves its commands running, and the next agent gets their real exit status', async () => {
    const go = join(root, 'go');
    const killed = agent('never', `while [ ! -e '${go}' ]; do sleep 0.02; done; exit 11`);
    const [line] = (await once(killed.stdout!, 'data')) as [Buffer];
    const identity = JSON.parse(line.toString()) as ProcessIdentity;
    killed.kill('SIGKILL');
    await once(killed, 'exit');

    next = new LinuxProcesses(root, silentLog, cgroups);
    expect(next.find('task.1')).toEqual(identity);
    expect(next.usage(identity)?.processes).toBeGreaterThan(0);
    const end = endOf(identity);
    writeFileSync(go, '');
    expect(await end).toMatchObject({ kind: 'exited', exitCode: 11 });
  });

  it.each(['0', '1', '2', '4', '8'])(
    '%s ms after a launch has either started the command or left it startable, never both',
    async (dieAfterMs) => {
      const ran = join(root, 'ran');
      const command = `echo once >>'${ran}'; exit 12`;
      await once(agent(dieAfterMs, command), 'exit');

      next = new LinuxProcesses(root, silentLog, cgroups);
      let identity = next.find('task.1');
      if (identity === undefined) {
        const result = await new Promise<ProcessIdentity | { failure: string }>((done) =>
          next!.launch(
            { sandbox: 'task.1', argv: ['/bin/sh', '-c', command], env: { PATH: '/bin' } },
            done,
          ),
        );
        identity = result as ProcessIdentity;
      }
      expect(await endOf(identity)).toMatchObject({ kind: 'exited', exitCode: 12 });
      expect(readFileSync(ran, 'latin1')).toBe('once\n');
    },
  );
});

it('an agent keeps nothing of the commands that it has only looked up, once they have ended', async () => {
  const killed = agent('never', 'exec sleep 600');
  await once(killed.stdout!, 'data');
  killed.kill('SIGKILL');
  await once(killed, 'exit');
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  const protect = vi.spyOn(TemporaryDirectories.prototype, 'protect');
  onTestFinished(() => {
    protect.mockRestore();
    vi.useRealTimers();
  });
  const countPolled = () => {
    protect.mockClear();
    vi.advanceTimersToNextTimer();
    return protect.mock.calls.length;
  };
  next = new LinuxProcesses(root, silentLog);
  expect(next.find('before.1')).toBeDefined();
  const orphan = next.find('task.1')!;
  expect(countPolled()).toBe(1);
  next.signal(orphan, 'SIGKILL');
  while (!isGone(readStat(orphan.pid))) await pause(5);
  expect(countPolled()).toBe(0);
});
