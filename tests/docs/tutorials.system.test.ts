/** Runs the `console` blocks of docs/tutorials. tests/services/images/compose has the Compose tutorial. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { describe, expect, test } from 'vitest';
import { startNode } from '../existing-nats/deployment.ts';
import { listGuideSteps } from '../guide-steps.ts';
import { openShell } from '../operations/shell.ts';
import { StandInNvidiaSmi } from '../support/nvidia/nvidia-smi.ts';

/** These only read, and a script reaches them sooner than a person does. */
const POLLED_COMMAND =
  /^(squeue|sacct|cat|mesozoo (ps|explain|workflow (ls|show))|for port|zkCli.* get) /;
/** Debian's script is in a package that starts a server. */
const ZK_CLI = `#!/bin/sh
exec java -cp /usr/share/java/zookeeper.jar org.apache.zookeeper.ZooKeeperMain "$@"`;

const root = resolve(import.meta.dirname, '../..');
const readTutorial = (name: string) => readFileSync(join(root, 'docs/tutorials', name), 'utf8');

async function followTutorial(shell: Awaited<ReturnType<typeof openShell>>, text: string) {
  Object.assign(shell.env, {
    CLONE: root,
    PATH: [shell.directory, join(root, 'cli/slurm/bin'), process.env.PATH].join(':'),
    MESOZOO_NATS: undefined,
    MESOZOO_ANONYMOUS: undefined,
  });
  const steps = listGuideSteps(text);
  expect(steps.length).toBeGreaterThan(3);
  for (const { command, pattern } of steps) {
    const run = async () => `${await shell.run(command)}\n`;
    if (POLLED_COMMAND.test(command)) {
      await expect
        .poll(run, { message: command, interval: 1000, timeout: 60_000 })
        .toMatch(pattern);
      continue;
    }
    const output = await run();
    expect(output, command).toMatch(pattern);
    // Outside the clone, npx would fetch a package from the registry.
    expect(output).not.toContain('npx mesozoo');
  }
}

describe('the tutorial runs as written', { timeout: 300_000 }, () => {
  test('for NATS', async () => {
    const { host } = await startNode('authorization: { user: jobs, password: secret }');
    const shell = await openShell();
    Object.assign(shell.env, { NATS_URL: host, NATS_USER: 'jobs', NATS_PASSWORD: 'secret' });
    await followTutorial(shell, readTutorial('nats.md'));
  });

  test('for a function and a workflow', async () => {
    const shell = await openShell();
    const text = readTutorial('workflow.md');
    await shell.run(/^mkdir app.*^EOF$/ms.exec(text)![0]);
    await followTutorial(shell, text);
  });

  test('for GPUs, on a host that has two', async () => {
    const shell = await openShell();
    const text = readTutorial('gpus.md');
    shell.env.MESOZOO_NVIDIA_SMI = new StandInNvidiaSmi(shell.directory, { gpus: [{}, {}] }).path;
    await shell.run(/^cat > train\.sh.*?^EOF$/ms.exec(text)![0]);
    await followTutorial(shell, text);
  });

  test('for ZooKeeper', async () => {
    const shell = await openShell();
    writeFileSync(join(shell.directory, 'zkCli.sh'), ZK_CLI, { mode: 0o755 });
    await shell.run('mkdir copy');
    const movePort = (port: string) => String(Number(port) - 300 + shell.portOffset);
    await followTutorial(shell, readTutorial('zookeeper.md').replace(/\b248\d\b/g, movePort));
  });
});
