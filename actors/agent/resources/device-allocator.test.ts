import { expect, it } from 'vitest';
import { addResources, NOTHING } from '#protocol/resources/resources.ts';
import { type Gpu, toGpuResources } from '../model/gpus.ts';
import { AgentWorld, launchMessage, total } from '../testing/world.ts';

const all = [0, 1].map((index) => ({ id: `GPU-${index}`, index, deviceNode: `nvidia${index}` }));
const oneGpu = { resources: { ...NOTHING, gpus: 1 } };

function started(own: readonly Gpu[] = all) {
  const gpus = { all: own, own, sharedNodes: ['nvidiactl'] };
  const world = AgentWorld.registered({
    gpus,
    total: addResources(total, toGpuResources(own, own)),
  });
  const visible = () => world.processes.launches.map(({ env }) => env.CUDA_VISIBLE_DEVICES);
  const takenAfter = (ms: number) => {
    world.run(ms);
    world.sendFromMaster({ type: 'ping' });
    return world.messages('pong').at(-1)?.externallyUsed;
  };
  return { world, visible, takenAfter };
}

it('a GPU belongs to one attempt until it ends, even across a restart; other attempts see none', () => {
  const { world, visible } = started();
  world.launch('a.1', oneGpu);
  world.restart();
  world.launch('b.1', oneGpu);
  const environment = { variables: [{ name: 'CUDA_VISIBLE_DEVICES', value: '0' }] };
  world.launch('none.1', { info: { command: { value: 'true', environment } } });
  world.processes.end('a.1', { kind: 'exited', exitCode: 0 });
  world.run(10);
  world.launch('c.1', oneGpu);
  expect(visible()).toEqual(['0', '1', '', '0']);
  expect(world.processes.launches.slice(1, 3).map(({ devices }) => devices)).toEqual([
    { given: ['nvidia1', 'nvidiactl'], closed: ['nvidia0'] },
    { given: [], closed: ['nvidia0', 'nvidia1'] },
  ]);
});

it('an externally used GPU is skipped, named in the rejection with its process, and offered again when free', () => {
  const { world, visible, takenAfter } = started();
  world.hostUsage.busyGpus.set('GPU-0', 4711);
  world.launch('a.1', oneGpu);
  world.hostUsage.busyGpus.set('GPU-1', 1);
  world.launch('b.1', oneGpu);
  expect(visible()).toEqual(['1']);
  expect(world.updates('b.1')).toMatchObject([
    { state: 'TASK_LOST', message: expect.stringContaining('(GPU-0 by process 4711)') },
  ]);
  expect(takenAfter(12_000)).toMatchObject({ gpus: 1 });
  world.hostUsage.busyGpus.delete('GPU-0');
  expect(takenAfter(11_000)).toBeUndefined();
});

it('a GPU behind a lost one is named by its UUID', () => {
  const { world, visible } = started();
  world.hostUsage.samples.delete('GPU-0');
  world.launch('a.1', oneGpu);
  expect(visible()).toEqual(['GPU-1']);
});

it('a model that a launch has taken without naming it is withdrawn until that attempt ends', () => {
  const own = all.map((gpu) => ({ ...gpu, model: ['T4', 'L4'][gpu.index] }));
  const { world, visible, takenAfter } = started(own);
  world.launch('any.1', oneGpu);
  world.launch('t4.1', { resources: toGpuResources([own[0]!], own) });
  world.launch('l4.1', { resources: toGpuResources([own[1]!], own) });
  expect(world.states('t4.1')).toEqual(['TASK_LOST']);
  expect(visible()).toEqual(['0', '1']);
  expect(takenAfter(0)).toEqual({ ...NOTHING, 'gpu-model.t4': 1 });
  world.processes.end('any.1', { kind: 'exited', exitCode: 0 });
  expect(takenAfter(11_000)).toBeUndefined();
});

it('an attempt that is killed during the GPU probe never starts', () => {
  const { world, visible } = started();
  world.sendFromMaster(launchMessage('a.1', oneGpu));
  world.kill('a.1', 0);
  world.run(100);
  expect(visible()).toEqual([]);
  expect(world.states('a.1')).toEqual(['TASK_KILLED']);
});

it.each([
  ['rejected at a shutdown', (world: AgentWorld) => world.stop(), ['TASK_LOST']],
  ['left to a new leader', (world: AgentWorld) => world.lead('m2', 11), []],
])('a launch that waits for a reading is %s', (_, interrupt, states) => {
  const { world, visible } = started();
  world.hostUsage.readingMs = 2_000;
  world.launch('a.1', oneGpu);
  interrupt(world);
  world.run(3_000);
  expect([visible(), world.states('a.1')]).toEqual([[], states]);
});

it('ports of other programs are reported as externally used, those of attempts are not', () => {
  const { world, takenAfter } = started();
  world.launch('a.1', { resources: { ...NOTHING, ports: [[31000, 31000]] } });
  for (const port of [22, 31002, 31000, 31001]) world.hostUsage.listening.add(port);
  world.launch('b.1', { resources: { ...NOTHING, ports: [[31001, 31001]] } });
  expect(world.updates('b.1')).toMatchObject([{ reason: 'REASON_INSUFFICIENT_RESOURCES' }]);
  expect(takenAfter(0)?.ports).toEqual([[31001, 31002]]);
  world.hostUsage.listening.clear();
  expect(takenAfter(6_000)).toBeUndefined();
});

it('a new leader learns the externally used resources without a ping', () => {
  const { world } = started();
  world.hostUsage.listening.add(31001);
  world.launch('a.1', { resources: { ...NOTHING, ports: [[31001, 31001]] } });
  world.lead('m2', 11);
  world.run(1000);
  expect(world.messages('pong').at(-1)).toMatchObject({
    epoch: 11,
    externallyUsed: { ports: [[31001, 31001]] },
  });
});
