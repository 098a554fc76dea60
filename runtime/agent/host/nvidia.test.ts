import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { Nvidia, type NvidiaOptions } from './nvidia.ts';

const root = mkdtempSync(join(tmpdir(), 'mesozoo-nvidia-'));
afterAll(() => rmSync(root, { recursive: true }));

const THREE = 'echo a warning; for n in 0 1 2; do echo "$n, GPU-$n-ab, Tesla T4, 15360"; done';

function pretended(script: string, options: Partial<NvidiaOptions> = {}, patienceMs = 60_000) {
  const gpuDevices = mkdtempSync(join(root, 'dev'));
  const nvidiaSmi = join(gpuDevices, 'nvidia-smi');
  writeFileSync(nvidiaSmi, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  return new Nvidia({ nvidiaSmi, gpuDevices, agentsOnMachine: 1, ...options }, patienceMs);
}

it.each([
  [{}, undefined, [0, 1, 2]],
  [{ gpus: 1 }, undefined, [0]],
  [{ agentsOnMachine: 2, agentNumber: 2 }, undefined, [1]],
  [{}, '2,GPU-1', [1, 2]],
])('with %j and %s visible, the agent has %j', async (options, visible, expected) => {
  const { gpus, ability } = await pretended(THREE, options).find(visible);
  expect(gpus?.own.map(({ id }) => id)).toEqual(expected.map((index) => `GPU-${index}-ab`));
  expect(ability).toEqual({ name: 'gpu', value: 'Tesla T4' });
});

it.each([
  ['there is no absent-smi', () => pretended('', { nvidiaSmi: 'absent-smi' })],
  ['nvidia-smi names none', () => pretended('echo "1, 2, [N/A]"')],
  ['nvidia-smi ended with 6: No devices', () => pretended('echo No devices; exit 6')],
  ['nvidia-smi gave no answer in 0.2 s', () => pretended('sleep 60', {}, 200)],
])('none, since %s', async (missing, make) => {
  expect(await make().find()).toEqual({ ability: { name: 'gpu', missing } });
  expect((await make().busy()).size).toBe(0);
});

it('those that are only declared go by their numbers', async () => {
  const { gpus } = await pretended('', { gpus: 2 }).find();
  expect(gpus?.own.map(({ id }) => id)).toEqual(['0', '1']);
});
