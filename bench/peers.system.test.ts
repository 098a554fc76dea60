/** The benchmarks can still install and drive the systems that the README compares. Nothing is timed. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { FAST_GO_BUILD_FLAGS, findGo } from '#tests/support/go.ts';
import { startNomad } from './services/nomad.ts';
import { firstRelease } from './services/scenarios.ts';
import { startHyperQueue } from './tasks/contenders/hyperqueue.ts';
import { runProgram } from './tasks/contenders/run-command.ts';
import { startSlurm } from './tasks/contenders/slurm.ts';

vi.setConfig({ testTimeout: 600_000 });

function createDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-peer-'));
  onTestFinished(() => rmSync(directory, { recursive: true, maxRetries: 5 }));
  return directory;
}

test('Slurm runs an array', async () => {
  const slurm = await startSlurm(createDirectory());
  await slurm.array!(3).finally(slurm.stop);
});

test('HyperQueue runs tasks', async () => {
  const hyperQueue = await startHyperQueue(createDirectory());
  await hyperQueue.many!(3).finally(hyperQueue.stop);
});

test('Nomad deploys a service', async () => {
  const backendPath = join(createDirectory(), 'backend');
  const sourcePath = join(import.meta.dirname, 'services/backend.go');
  await runProgram([findGo()!, 'build', ...FAST_GO_BUILD_FLAGS, '-o', backendPath, sourcePath]);
  const nomad = await startNomad(backendPath);
  onTestFinished(nomad.stop);
  await nomad.setGreeting('hello');
  expect(await nomad.deploy({ ...firstRelease, count: 1 })).toBeUndefined();
  await expect.poll(nomad.countDiscovered).toBe(1);
});
