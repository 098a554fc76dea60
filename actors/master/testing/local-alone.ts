/** For tests of a door in which it does not matter who asks. */
import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import type { Caller } from '../../shared/auth/caller.ts';

export const localCaller: Caller = { name: LOCAL_USER, from: 'NATS', may: () => true };

export const forLocalAlone = {
  cluster: 'mz',
  people: { callerOf: () => localCaller },
  audit: { note: () => undefined },
};
