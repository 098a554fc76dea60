/** All mutants. simulation/README.md says how to add one. */

import { agentMutants } from './catalog/agent.ts';
import { blindMutants } from './catalog/blind.ts';
import { callMutants } from './catalog/calls.ts';
import { clientMutants } from './catalog/client.ts';
import { coordMutants } from './catalog/coord.ts';
import { leaseMutants } from './catalog/leases.ts';
import { masterMutants } from './catalog/master.ts';
import { paxosMutants } from './catalog/paxos.ts';
import { schedulingMutants } from './catalog/scheduling.ts';
import { serviceMutants } from './catalog/services.ts';
import { type Mutant, MutantError } from './core/mutant.ts';

export const mutants: readonly Mutant[] = [
  ...paxosMutants,
  ...coordMutants,
  ...leaseMutants,
  ...clientMutants,
  ...masterMutants,
  ...schedulingMutants,
  ...agentMutants,
  ...serviceMutants,
  ...callMutants,
  ...blindMutants,
];

export function getMutant(name: string): Mutant {
  const mutant = mutants.find((one) => one.name === name);
  if (mutant === undefined)
    throw new MutantError(name, 'it does not exist; "npm run mutants -- --list" shows the names');
  return mutant;
}
