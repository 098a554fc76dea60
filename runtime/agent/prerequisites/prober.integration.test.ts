import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { UserResolver } from '../host/users.ts';
import { placeLaunchers } from '../wrapper/launcher.ts';
import { Prober } from './prober.ts';

test('a probe that gets no process does not blame the file system', async () => {
  const path = mkdtempSync(join(tmpdir(), 'mesozoo-prober-'));
  await placeLaunchers(async (pid) => process.kill(pid, 'SIGKILL'));
  onTestFinished(() => {
    rmSync(path, { recursive: true });
  });
  const { obstacle } = await new Prober(path, new UserResolver()).probe({
    kind: 'directory',
    path,
  });
  expect(obstacle?.message).toMatch(/^the agent cannot run a probe: failed to fork a process/);
}, 60_000);
