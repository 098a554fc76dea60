/** Keeps calls out of the searches that are about commands. There may be millions of them. */
import { effect, signal } from '@preact/signals';
import { asApiError } from './api-error.ts';
import { isLive, sendRequest } from './connection.ts';
import { repeat } from './use-request.ts';

const TERM = 'kind:command';
const POLL_INTERVAL_MS = 30_000;

/** During an upgrade, the leader may be of release 1.5, which has no calls and refuses the term. */
const isTermRefused = signal(false);

export function onlyCommands(search: string): string {
  return isTermRefused.value ? search : `${TERM} ${search}`.trim();
}

export function pollSearchTerms(): void {
  effect(() => (isLive.value ? repeat(poll, POLL_INTERVAL_MS) : undefined));
}

async function poll(): Promise<void> {
  const request = { search: `${TERM} id:0`, limit: 0 };
  const reply = await sendRequest('task.search', request).catch(asApiError);
  if (!(reply instanceof Error)) isTermRefused.value = false;
  else if (reply.code === 'BAD_REQUEST') isTermRefused.value = true;
}
