/** For tests of a door in which it does not matter who asks. */
import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import type { Asker } from '../../shared/auth/asker.ts';

export const localAsker: Asker = { name: LOCAL_USER, from: 'NATS', may: () => true };

export const forLocalAlone = {
  cluster: 'mz',
  people: { askerOf: () => localAsker },
  audit: { note: () => undefined },
};
