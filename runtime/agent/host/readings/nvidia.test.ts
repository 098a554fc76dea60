import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { assignGpus, requireDeviceNodes, withGpus } from '#actors/agent/model/gpus.ts';
import type { HostReading } from '#actors/ports/host-usage.ts';
import type { LaunchSpec } from '#actors/ports/processes.ts';
import { A100, StandInNvidiaSmi } from '#tests/support/nvidia/nvidia-smi.ts';
import { silentLog } from '../../../basics/silent-log.ts';
import { GpuInventory } from './gpu-inventory.ts';
import { createHostUsage } from './host-usage.ts';
import { expandMigInstances } from './mig.ts';
import { Nvidia, type NvidiaOptions } from './nvidia.ts';

const root = mkdtempSync(join(tmpdir(), 'mesozoo-nvidia-'));
afterAll(() => rmSync(root, { recursive: true }));

type Host = Partial<NvidiaOptions> & { nodes?: string[] };

const THREE = 'echo a warning; for n in 0 1 2; do echo "$n, GPU-$n-ab, Tesla T4, 15360"; done';

function pretended(script: string, { nodes = [], ...options }: Host = {}) {
  const gpuDevices = mkdtempSync(join(root, 'dev'));
  for (const name of nodes) writeFileSync(join(gpuDevices, name), '');
  const nvidiaSmi = join(gpuDevices, 'nvidia-smi');
  writeFileSync(nvidiaSmi, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  return new Nvidia({
    nvidiaSmi,
    gpuDevices,
    agentsPerHost: 1,
    healthTimeoutSeconds: 60,
    ...options,
  });
}

it.each([
  [{}, undefined, [0, 1, 2]],
  [{ gpus: 1 }, undefined, [0]],
  [{ agentsPerHost: 2, agentNumber: 2 }, undefined, [1]],
  [{}, '2,GPU-1', [1, 2]],
])('with %j and %s visible, the agent has %j', async (options, visible, expected) => {
  const { gpus, capability } = await pretended(THREE, options).find(visible);
  expect(gpus?.own.map(({ id }) => id)).toEqual(expected.map((index) => `GPU-${index}-ab`));
  expect(capability).toEqual({ name: 'gpu', value: 'Tesla T4' });
});

it.each([
  [
    'absent-smi was not found',
    () => pretended('', { nvidiaSmi: 'absent-smi', nodes: ['nvidia0'] }),
  ],
  ['nvidia-smi lists no GPU', () => pretended('echo a warning')],
  ['nvidia-smi exited with 6: No devices', () => pretended('echo No devices; exit 6')],
  [
    'nvidia-smi timed out after 0.2 s: turn on persistence mode, or raise MESOZOO_HEALTH_TIMEOUT_SECONDS',
    () => pretended('sleep 60', { healthTimeoutSeconds: 0.2 }),
  ],
])('finds no GPU because %s', async (missing, make) => {
  expect(await make().find()).toEqual({ capability: { name: 'gpu', missing } });
  expect((await make().busy()).size).toBe(0);
});

it('the GPUs are denied to every task if nvidia-smi fails', async () => {
  const { gpus } = await pretended('exit 6', { nodes: ['nvidia0', 'nvidia3', 'nvidiactl'] }).find();
  expect(gpus?.own).toEqual([]);
  expect(assignGpus(gpus!, []).closedNodes.map((path) => basename(path))).toEqual([
    'nvidia0',
    'nvidia3',
  ]);
});

it.each([
  [['nvidia0', 'nvidia1', 'nvidia2'], undefined],
  [['nvidia0', 'nvidia2'], expect.stringContaining('no device node is known for the GPU GPU-1-ab')],
])('limits.devices needs the node of every GPU: %j', async (nodes, missing) => {
  const { gpus } = await pretended(THREE, { nodes }).find();
  expect(requireDeviceNodes({ name: 'limits.devices' }, gpus).missing).toEqual(missing);
  expect(requireDeviceNodes({ name: 'limits.mem' }, gpus).missing).toBeUndefined();
});

it('MIG instances replace their GPU, and the nodes of unusable GPUs are closed', async () => {
  const smi = new StandInNvidiaSmi(join(root, 'mixed'), {
    gpus: [{}, { mig: ['1g.10gb', '3g.40gb'] }, { mig: [] }, { isLost: true }],
  });
  const nvidia = pretended('', {
    nvidiaSmi: smi.path,
    nodes: [0, 1, 2, 3].map((n) => `nvidia${n}`),
  });
  const gpus = (await nvidia.find()).gpus!;
  expect(gpus.own).toMatchObject([
    { id: smi.getUuid(0), model: A100 },
    { id: smi.getUuid(1, 0), model: '1g.10gb', parentId: smi.getUuid(1) },
    { id: smi.getUuid(1, 1), model: '3g.40gb' },
  ]);
  expect(gpus.hasMig).toBe(true);
  expect(assignGpus(gpus, [gpus.own[1]!]).closedNodes.map((path) => basename(path))).toEqual([
    'nvidia0',
    'nvidia2',
    'nvidia3',
  ]);
  expect(requireDeviceNodes({ name: 'limits.devices' }, gpus).missing).toContain('MIG-');
  expect((await nvidia.find(smi.getUuid(1, 1))).gpus?.own).toEqual([gpus.own[2]]);
});

it("a MIG instance is denied the capability nodes of its GPU's other instances", async () => {
  const smi = new StandInNvidiaSmi(join(root, 'mig'), { gpus: [{ mig: ['1g.10gb', '1g.10gb'] }] });
  const nodes = [12, 13, 21, 22].map((minor) => join(root, `nvidia-caps/nvidia-cap${minor}`));
  mkdirSync(join(root, 'nvidia-caps'));
  for (const node of nodes) writeFileSync(node, '');
  const minors = join(root, 'mig-minors');
  writeFileSync(
    minors,
    'gpu0/gi1/access 12\ngpu0/gi1/ci0/access 13\ngpu0/gi2/access 21\ngpu0/gi2/ci0/access 22\n',
  );
  const card = { id: smi.getUuid(0), index: 0, deviceNode: join(root, 'nvidia0') };
  const all = await expandMigInstances(
    [card],
    async (...args) => String(execFileSync(smi.path, args)),
    minors,
  );
  expect(assignGpus({ all, own: all, sharedNodes: [] }, [all[0]!]).closedNodes).toEqual(
    nodes.slice(2),
  );
});

it('an old driver without MIG and without names still has GPUs', async () => {
  const { gpus } = await pretended(
    'case $1 in *name*) echo "0, GPU-a, [N/A]" ;; *) exit 2 ;; esac',
  ).find();
  expect(gpus?.own).toEqual([{ id: 'GPU-a', index: 0 }]);
});

it('GPUs that are declared but not detected are identified by index', async () => {
  const { gpus } = await pretended('', { gpus: 2 }).find();
  expect(gpus?.own.map(({ id }) => id)).toEqual(['0', '1']);
});

it('a restarted agent still counts a lost GPU, but not one that was removed', async () => {
  const smi = new StandInNvidiaSmi(join(root, 'restart'), { gpus: [{}, { model: 'Tesla T4' }] });
  const inventory = new GpuInventory(join(root, 'gpus.json'), silentLog);
  const find = async () => (await pretended('', { nvidiaSmi: smi.path, inventory }).find()).gpus;
  const before = await find();
  smi.set({ gpus: [{}, { isLost: true }] });
  expect((await find())?.own).toEqual(before!.own);
  smi.set({ gpus: [{}] });
  expect((await find())?.own).toHaveLength(1);
});

it('after a reboot, the GPUs count until the driver has loaded and lists the present ones', async () => {
  const smi = new StandInNvidiaSmi(join(root, 'reboot'), { gpus: [{}, {}] });
  const path = join(root, 'reboot.json');
  const inventory = new GpuInventory(path, silentLog);
  const nvidia = pretended('', { nvidiaSmi: smi.path, inventory });
  writeFileSync(path, JSON.stringify({ bootId: 'earlier', gpus: (await nvidia.find()).gpus!.all }));
  smi.set({ gpus: [], hasNoDriver: true });
  const detection = { current: await nvidia.find() };
  const usage = createHostUsage({ healthTimeoutSeconds: 30, busyGpus: 'give' }, nvidia, detection);
  await new Promise(usage.read!);
  expect(detection.current.gpus?.own).toHaveLength(2);
  smi.set({ gpus: [{}] });
  await new Promise(usage.read!);
  expect(detection.current.gpus?.own).toHaveLength(1);
});

it.each([
  ['whole GPUs', {}],
  ['MIG instances', { mig: ['1g.10gb'] }],
  ['MIG mode without instances', { mig: [] }],
])('a restart keeps the GPUs if nvidia-smi times out: %s', async (_, gpu) => {
  const gpuDevices = mkdtempSync(join(root, 'slow'));
  for (const name of ['nvidia0', 'nvidia1']) writeFileSync(join(gpuDevices, name), '');
  const smi = new StandInNvidiaSmi(gpuDevices, { gpus: [gpu, {}] });
  const host = {
    gpuDevices,
    inventory: new GpuInventory(join(gpuDevices, 'gpus.json'), silentLog),
  };
  const before = await pretended('', { ...host, nvidiaSmi: smi.path }).find();
  expect(await pretended('sleep 60', { ...host, healthTimeoutSeconds: 0.2 }).find()).toEqual(
    before,
  );
});

const usageOptions = { healthTimeoutSeconds: 30, busyGpus: 'give' } as const;

it.each([
  'echo "Failed to initialize NVML: Driver/library version mismatch"; exit 18',
  'echo "No devices were found"; exit 6',
  'echo "Unable to determine the device handle for GPU0: Unknown Error"; exit 255',
  'kill -SEGV $$',
  'echo "0, [N/A], [N/A], [N/A]"',
  'exit 0',
  undefined,
])(
  'the saved GPUs are withdrawn until the repair, with and without a limit: %s',
  async (script) => {
    for (const gpus of [undefined, 1]) {
      const directory = mkdtempSync(join(root, 'broken'));
      const nvidiaSmi = join(directory, 'nvidia-smi');
      const install = (text: string) =>
        writeFileSync(nvidiaSmi, `#!/bin/sh\n${text}`, { mode: 0o755 });
      const inventory = new GpuInventory(join(directory, 'gpus.json'), silentLog);
      const nvidia = pretended('', { nvidiaSmi, inventory, gpus });
      install(THREE);
      const before = await nvidia.find();
      if (script === undefined) rmSync(nvidiaSmi);
      else install(script);
      const detection = { current: await nvidia.find() };
      const { read } = createHostUsage(usageOptions, nvidia, detection);
      expect((await new Promise<HostReading>(read!)).gpus?.samples.size).toBe(0);
      expect(detection.current).toEqual(before);
      install(THREE);
      expect((await new Promise<HostReading>(read!)).gpus?.samples.size).toBe(3);
      expect([detection.current, nvidia.isAssumed]).toEqual([before, false]);
    }
  },
);

it('a failed listing of MIG instances does not replace the saved ones', async () => {
  const smi = new StandInNvidiaSmi(join(root, 'listing'), { gpus: [{ mig: ['1g.10gb'] }] });
  const inventory = new GpuInventory(join(root, 'listing.json'), silentLog);
  const find = (script: string) => pretended(`${script}; ${smi.path} "$@"`, { inventory }).find();
  const before = await find(':');
  expect((await find('[ $1 != -L ] || exit 255')).gpus?.own).toEqual(before.gpus!.own);
});

it('the GPU of a Jetson is found, and tasks get its index', async () => {
  const nvidia = pretended('echo "0, 00000000-1111-5222-9333-444444444444, Orin (nvgpu), [N/A]"');
  const { gpus, capability } = await nvidia.find();
  expect(capability).toEqual({ name: 'gpu', value: 'Orin (nvgpu)' });
  expect((await nvidia.read()).samples.has(gpus!.own[0]!.id)).toBe(true);
  expect(withGpus({ env: {} } as LaunchSpec, assignGpus(gpus!, gpus!.own)).env).toMatchObject({
    CUDA_VISIBLE_DEVICES: '0',
    NVIDIA_VISIBLE_DEVICES: '0',
  });
});

it.each([
  [':', 0, /MESOZOO_GPUS=N.*: 3, \[N\/A\], X$/],
  [THREE, 3, /UUID: 3, \[N\/A\], X$/],
])('a row that is not understood is a fault, after %s', async (script, count, error) => {
  const nvidia = pretended(`${script}; echo "3, [N/A], X"`);
  expect((await nvidia.find()).gpus?.own).toHaveLength(count);
  expect((await nvidia.read()).error).toMatch(error);
});
