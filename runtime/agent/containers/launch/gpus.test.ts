import { expect, test } from 'vitest';
import { buildGpuRequest } from './gpus.ts';

const DOCKER = { isPodman: false, version: '29.2.0' };
const CDI = { Driver: 'cdi', DeviceIDs: ['nvidia.com/gpu=GPU-a', 'nvidia.com/gpu=GPU-b'] };
const HOOK = { DeviceIDs: ['GPU-a', 'GPU-b'], Capabilities: [['gpu']] };

function build(listed?: string[], profile = DOCKER, ids = 'GPU-a,GPU-b', given = ['/dev/nvidia0']) {
  const names = listed?.map((id) => `nvidia.com/gpu=${id}`) ?? [];
  const spec = { devices: { given, closed: [] }, env: { NVIDIA_VISIBLE_DEVICES: ids } };
  return buildGpuRequest(async () => names, profile, spec);
}

test.each([
  [['all', '0', '1', 'GPU-a', 'GPU-b', 'GPU-c'], CDI],
  [['all', 'GPU-a'], HOOK],
  [undefined, HOOK],
])('an engine with the CDI devices %j is asked for the allocated GPUs', async (listed, request) => {
  expect(await build(listed)).toEqual(request);
});

test('a task without GPUs asks for none, whatever its variables say', async () => {
  expect(await build(['all'], DOCKER, 'void', [])).toBeUndefined();
  const env = { NVIDIA_VISIBLE_DEVICES: 'all' };
  expect(
    await buildGpuRequest(async () => ['nvidia.com/gpu=all'], DOCKER, { env }),
  ).toBeUndefined();
});

test('a GPU without a device node is requested, unless it is only declared and not listed', async () => {
  expect(await build(undefined, DOCKER, 'GPU-a,GPU-b', [])).toEqual(HOOK);
  expect(await build(undefined, DOCKER, '0', [])).toBeUndefined();
  expect(await build(['0'], DOCKER, '0', [])).toMatchObject({ DeviceIDs: ['nvidia.com/gpu=0'] });
});

test('Podman is asked through CDI, unless it would ignore that', async () => {
  expect(await build(undefined, { isPodman: true, version: '5.10.1' })).toEqual(CDI);
  await expect(build(undefined, { isPodman: true, version: '4.3.1' })).rejects.toThrow(
    'NVIDIA Container Toolkit',
  );
});
