/** All mutants. simulation/README.md says how to add one. */
import { paxosMutants } from './catalog/paxos.ts';
import { type Mutant, MutantError } from './core/mutant.ts';

export const mutants: readonly Mutant[] = [...paxosMutants];

export function getMutant(name: string): Mutant {
  const mutant = mutants.find((one) => one.name === name);
  if (mutant === undefined)
    throw new MutantError(name, 'it does not exist; "npm run mutants -- --list" shows the names');
  return mutant;
}
