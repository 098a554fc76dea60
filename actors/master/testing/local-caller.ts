/** Fixtures for API tests in which the caller is irrelevant. */
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import type { Caller } from '../../shared/auth/caller.ts';

export const localCaller: Caller = { name: LOCAL_USER, from: 'NATS', may: () => true };

export const forLocalAlone = {
  cluster: 'mz',
  users: { authenticate: () => localCaller },
  audit: { record: () => undefined },
};
