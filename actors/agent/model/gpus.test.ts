import { expect, it } from 'vitest';
import type { LaunchSpec } from '../../ports/processes.ts';
import { assignGpus, type HostGpus, isSameGpu, toGpuAttributes, withGpus } from './gpus.ts';

const four = [0, 1, 2, 3].map((index) => ({
  id: `GPU-${index}`,
  index,
  deviceNode: `nvidia${index}`,
  model: 'Tesla T4',
}));
const image = { kind: 'image', privileged: false, parameters: [] };
const withDevice = (value: string) => ({ ...image, parameters: [{ key: 'device', value }] });
const UUIDS = 'GPU-1,GPU-2';

it.each<[string, Partial<HostGpus> & { container?: object; lost?: number }, string]>([
  ['a plain process', {}, '1,2'],
  ['a device cgroup', { closesNodes: true }, '0,1'],
  [
    'a cgroup that misses a node',
    { closesNodes: true, all: [...four, { id: 'GPU-4', index: 4 }] },
    UUIDS,
  ],
  ['an earlier GPU lost', { lost: 0 }, UUIDS],
  ['a later GPU lost', { lost: 3 }, '1,2'],
  ['an earlier GPU lost, in a cgroup', { lost: 0, closesNodes: true }, '0,1'],
  ['another GPU in MIG mode', { hasMig: true }, UUIDS],
  [
    'MIG instances',
    { closesNodes: true, all: four.map((gpu) => ({ ...gpu, parentId: 'GPU' })) },
    UUIDS,
  ],
  ['a sandbox', { container: { kind: 'sandbox' } }, '0,1'],
  ['a container', { container: withDevice('/dev/infiniband') }, '0,1'],
  ['a container with another GPU', { container: withDevice('/dev/nvidia0') }, UUIDS],
  [
    'a privileged container',
    { closesNodes: true, container: { ...image, privileged: true } },
    UUIDS,
  ],
])('CUDA_VISIBLE_DEVICES with %s', (_, { container, lost, all = four, ...host }, expected) => {
  const listed = all.filter(({ index }) => index !== lost).map(({ id }) => id);
  const gpus = assignGpus({ all, own: all, sharedNodes: [], ...host }, all.slice(1, 3), listed);
  expect(withGpus({ env: {}, container } as LaunchSpec, gpus).env).toMatchObject({
    CUDA_VISIBLE_DEVICES: expected,
    CUDA_DEVICE_ORDER: 'PCI_BUS_ID',
    NVIDIA_VISIBLE_DEVICES: UUIDS,
  });
});

it('an index identifies only a GPU without a UUID', () => {
  expect(isSameGpu(four[1]!, { id: 'GPU-2', index: 1 })).toBe(false);
  expect(isSameGpu(four[1]!, { id: '1', index: 1 })).toBe(true);
});

it('a written attribute replaces the detected models', () => {
  expect(toGpuAttributes(four)).toEqual({ 'gpu.models': 'Tesla T4' });
  expect(toGpuAttributes(four, { gpu: 'small' })).toEqual({});
});
