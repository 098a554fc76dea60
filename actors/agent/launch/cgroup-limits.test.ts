import { expect, it } from 'vitest';
import { toMesos } from '#protocol/resources/mesos-resources.ts';
import { NOTHING } from '#protocol/resources/resources.ts';
import { taskInfo as schema } from '#protocol/tasks/spec/task-info.ts';
import { submitRequest } from '#protocol/tasks/task-request.ts';
import { toCgroupLimits } from './cgroup-limits.ts';

it.each([
  [{ cpus: 0.5, mem: 64 }, {}, { cpus: 0.5, memMiBMax: 64, processesMax: 4096 }],
  [{ cpus: 8, mem: 0 }, {}, { cpus: 8, processesMax: 8192 }],
  [
    { cpus: 1, mem: 64 },
    { mem: { value: 'Infinity' }, processes: { value: 'Infinity' } },
    { cpus: 1 },
  ],
  [
    { cpus: 1, mem: 64 },
    { cpus: { value: 2 }, mem: { value: 128 }, processes: { value: 9 } },
    { cpus: 1, cpusMax: 2, memMiBMax: 128, processesMax: 9 },
  ],
])('%j with the limits %j gets the cgroup limits %j', (booked, limits, bounds) => {
  const resources = schema.shape.resources.parse(toMesos({ ...NOTHING, ...booked }));
  expect(toCgroupLimits({ resources, limits: schema.shape.limits.parse(limits) })).toEqual(bounds);
});

it.each([{ mem: 63 }, { cpus: 0.5 }, { processes: 0 }, { mem: 'much' }, { gpus: 1 }])(
  'a request for a cpu and 64 MiB is refused with the limits %j',
  (limits) => {
    const request = { name: 'a', command: 'true', resources: { cpus: 1, mem: 64 }, limits };
    expect(submitRequest.safeParse(request).error?.issues[0]?.path[0]).toBe('limits');
  },
);
