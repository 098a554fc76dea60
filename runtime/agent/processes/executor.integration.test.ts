/** Runs a task, parsed from its wire form, as a real process through the agent's executor. */
import { mkdtempSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { processExecutor } from '#actors/agent/executors/process.ts';
import type { AssignedTask } from '#actors/agent/model/task.ts';
import type { ProcessEnd, ProcessIdentity } from '#actors/ports/processes.ts';
import { Seal } from '#actors/shared/auth/seal.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import { readMasterMessage } from '#protocol/agents/messages.ts';
import { pack } from '#protocol/core/codec.ts';
import { LinuxProcesses } from './processes.ts';

let root: string;
let processes: LinuxProcesses;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'mesozoo-executor-'));
  processes = new LinuxProcesses(root, silentLog);
});
afterEach(() => {
  processes.close();
  rmSync(root, { recursive: true, force: true, maxRetries: 5 });
});

function run(command: string, rlimit: object): Promise<ProcessEnd> {
  const attemptId = 'a.5f.1';
  const info = {
    name: 'a',
    task_id: { value: attemptId },
    agent_id: { value: 'agent' },
    resources: [],
    command: { shell: true, value: command },
    container: { rlimit_info: { rlimits: [rlimit] } },
  };
  const order = { type: 'launch', masterId: 'm', epoch: 1, attemptId, info, executor: 'process' };
  const task = readMasterMessage(pack(order)) as AssignedTask & { type: 'launch' };
  const executor = processExecutor(processes, { hostname: 'host-1' }, new Seal('system:secret'));
  return new Promise((done) =>
    executor.launch(task, (started) =>
      executor.watch(task.attemptId, started as ProcessIdentity, done),
    ),
  );
}

it("enforces a task's file size limit", async () => {
  const end = await run('exec head -c 3000000 /dev/zero >big', {
    type: 'RLMT_FSIZE',
    hard: 1024 * 1024,
  });
  expect(end).toMatchObject({ kind: 'signalled', signal: 'SIGXFSZ' });
  expect(statSync(join(root, 'work/a.5f.1/big')).size).toBe(1024 * 1024);
});

it("enforces a task's open files limit", async () => {
  expect(await run('exit $(ulimit -n)', { type: 'RLMT_NOFILE', hard: 64 })).toMatchObject({
    exitCode: 64,
  });
});
