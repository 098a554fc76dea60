import { expect, test } from 'vitest';
import { Role } from '../scheduling/roles/role.ts';
import { MeasuredSum, toUsageQuantities } from './measured-usage.ts';

test('the total is right in any order of adding and removing agents, including idle ones', () => {
  const role = new Role('a', undefined);
  const use = (cpus: number) => ({
    all: toUsageQuantities(cpus, 0),
    byRole: new Map([[role, toUsageQuantities(cpus, 0)]]),
  });
  const sum = new MeasuredSum();
  for (const cpus of [0, 0.1, 0.2, 0]) sum.add(use(cpus));
  expect([sum.all.cpus, sum.byRole.get(role)?.cpus]).toEqual([300, 300]);
  for (const cpus of [0.2, 0.1, 0, 0]) sum.subtract(use(cpus));
  expect([sum.all.cpus, sum.byRole.size]).toEqual([0, 0]);
});
