/** Polls what the connected master sees of the servers, for the outage banner and the Quorum view. */
import { effect, signal } from '@preact/signals';
import { type QuorumView, quorumRequest } from '../../model/quorum-view.ts';
import { type ApiError, asApiError } from './api-error.ts';
import { connectionEpoch, isLive, relay } from './connection.ts';
import { repeat } from './use-request.ts';

const POLL_INTERVAL_MS = 1_000;

/** Undefined while the connected master cannot tell. */
export const quorum = signal<QuorumView | undefined>(undefined);
export const quorumError = signal<ApiError | undefined>(undefined);

export function pollQuorum(): void {
  effect(() => {
    connectionEpoch.value;
    quorum.value = undefined;
    quorumError.value = undefined;
    return isLive.value ? repeat(poll, POLL_INTERVAL_MS) : undefined;
  });
}

export const loadQuorum = (): Promise<QuorumView> => relay<QuorumView>(quorumRequest);

async function poll(): Promise<void> {
  try {
    quorum.value = await loadQuorum();
    quorumError.value = undefined;
  } catch (error) {
    quorum.value = undefined;
    quorumError.value = asApiError(error);
  }
}
