/** The available scheduling policies, by name. */
import { capacity } from './capacity.ts';
import type { Policy, PolicyDeps, PolicyName } from './contract.ts';
import { drf } from './drf.ts';
import { fcfs } from './fcfs.ts';
import { lrf } from './lrf.ts';

export const policies: Readonly<Record<PolicyName, (deps: PolicyDeps) => Policy>> = {
  fcfs,
  lrf,
  capacity,
  drf,
};
