import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import type { HostReading } from '#actors/ports/host-usage.ts';
import { StandInNvidiaSmi } from '#tests/support/nvidia/nvidia-smi.ts';
import { createHostUsage, type HostUsageOptions } from './host-usage.ts';
import { Nvidia, type NvidiaOptions } from './nvidia.ts';

const root = mkdtempSync(join(tmpdir(), 'mesozoo-host-usage-'));
afterAll(() => rmSync(root, { recursive: true }));

async function open(options: Partial<HostUsageOptions & NvidiaOptions>) {
  const nvidia = new Nvidia({
    nvidiaSmi: 'absent-smi',
    gpuDevices: root,
    agentsPerHost: 1,
    healthTimeoutSeconds: 60,
    ...options,
  });
  const detection = { current: await nvidia.find() };
  const usage = createHostUsage(
    { healthTimeoutSeconds: 60, busyGpus: 'give', ...options },
    nvidia,
    detection,
  );
  return { usage, detection, read: () => new Promise<HostReading>(usage.read!) };
}

it.each([
  ['echo a warning >&2', 60, undefined],
  ['cat; sleep 600 &', 60, undefined],
  ['exit 3', 60, 'health check exited with 3'],
  ['echo one; printf "no\\033mount\\n" >&2; exit 1', 60, 'no mount (health check exited with 1)'],
  ['sleep 600', 0.2, 'health check timed out after 0.2 s'],
])('the result of the check "%s"', async (script, healthTimeoutSeconds, checkError) => {
  const healthCheck = join(mkdtempSync(join(root, 'check')), 'check');
  writeFileSync(healthCheck, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  const { read } = await open({ healthCheck, healthTimeoutSeconds });
  expect(await read()).toEqual({ checkError });
});

it('a missing check fails', async () => {
  const { read } = await open({ healthCheck: '/absent/check' });
  expect((await read()).checkError).toMatch(/\/absent\/check.*No such file/);
});

it('there is nothing to read without nvidia-smi, or for declared GPUs', async () => {
  expect((await open({})).usage.read).toBeUndefined();
  expect((await open({ nvidiaSmi: 'false', gpus: 2 })).usage.read).toBeUndefined();
});

it('a reading detects new GPUs, and omits failed ones', async () => {
  const smi = new StandInNvidiaSmi(join(root, 'smi'), { gpus: [], hasNoDriver: true });
  const { read, detection } = await open({ nvidiaSmi: smi.path });
  smi.set({ gpus: [{}, {}, {}] });
  await read();
  const fields = { 'utilization.gpu': '[GPU requires reset]' };
  smi.set({ gpus: [{ loadPercent: 87, usedMiB: 512 }, { isLost: true }, { fields }] });
  expect((await read()).gpus).toEqual({
    samples: new Map([[smi.getUuid(0), { loadPercent: 87, memMiB: 512 }]]),
    error: expect.stringContaining('exited with 15: Unable to determine the device handle'),
  });
  expect(detection.current.gpus?.own).toHaveLength(3);
});
