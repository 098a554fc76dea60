/** The policies there are, by the names under which they are chosen. */
import { capacity } from './capacity.ts';
import type { Policy, PolicyName, PolicyParts } from './contract.ts';
import { drf } from './drf.ts';
import { fcfs } from './fcfs.ts';
import { lrf } from './lrf.ts';

export const policies: Readonly<Record<PolicyName, (parts: PolicyParts) => Policy>> = {
  fcfs,
  lrf,
  capacity,
  drf,
};
