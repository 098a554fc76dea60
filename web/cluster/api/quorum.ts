/** Polls what the connected master sees of the servers, for the outage banner and the Quorum view. */
import { effect, signal } from '@preact/signals';
import {
  ENTRIES_MAX,
  HISTORY_MS,
  type QuorumView,
  quorumRequest,
} from '../../model/quorum-view.ts';
import { relayPath } from '../../model/relay-protocol.ts';
import { type ApiError, asApiError } from './api-error.ts';
import {
  clusterNowMs,
  connectionEpoch,
  getSocketTarget,
  isLive,
  relay,
  session,
} from './connection.ts';
import { repeat } from './use-request.ts';

const POLL_INTERVAL_MS = 1_000;
const CONNECT_TIMEOUT_MS = 5_000;

/** Undefined while the connected master cannot tell. */
export const quorum = signal<QuorumView | undefined>(undefined);
export const quorumError = signal<ApiError | undefined>(undefined);
let previous: QuorumView | undefined;

export function pollQuorum(): void {
  effect(() => {
    connectionEpoch.value;
    quorum.value = undefined;
    quorumError.value = undefined;
    return isLive.value ? repeat(poll, POLL_INTERVAL_MS) : undefined;
  });
  effect(() => {
    session.value;
    return isLive.value ? repeat(startOtherRecordings, HISTORY_MS / 2) : undefined;
  });
}

export async function loadQuorum(): Promise<QuorumView> {
  const view = await relay<QuorumView>(quorumRequest);
  previous = previous === undefined ? view : continueHistory(previous, view);
  return previous;
}

async function poll(): Promise<void> {
  try {
    quorum.value = await loadQuorum();
    quorumError.value = undefined;
  } catch (error) {
    quorum.value = undefined;
    quorumError.value = asApiError(error);
  }
}

/** A restarted master has no history, so the page keeps what it has seen before that recording. */
function continueHistory(before: QuorumView, view: QuorumView): QuorumView {
  const { recordedSinceMs } = view;
  const earlier = before.entries
    .filter(({ atMs }) => atMs < recordedSinceMs && atMs >= clusterNowMs() - HISTORY_MS)
    // The end of an open pause was not seen, and the new master has no charts of that time.
    .filter(({ kind, lastedMs }) => kind !== 'paused' || lastedMs !== undefined)
    .map((entry) => ({ ...entry, charts: undefined }));
  const added = view.entries.filter(
    ({ kind, atMs }) => !earlier.some((one) => one.kind === kind && one.atMs === atMs),
  );
  const entries = [...added, ...earlier].sort((a, b) => b.atMs - a.atMs).slice(0, ENTRIES_MAX);
  return { ...view, entries };
}

/** A master records only after a page has connected to it. The next one must see this one fail. */
async function startOtherRecordings(): Promise<void> {
  const { masters = [], masterId: connected } = session.peek() ?? {};
  // A master that is missing from its own list cannot tell which of them share its host.
  if (!masters.some(({ masterId }) => masterId === connected)) return;
  for (const { masterId, hosts } of masters)
    for (const host of masterId === connected ? [] : hosts) {
      const { url, handshake } = getSocketTarget(relayPath, host);
      const socket = new WebSocket(url);
      socket.onopen = () => socket.send(JSON.stringify(handshake));
      socket.onmessage = () => socket.close();
      setTimeout(() => socket.close(), CONNECT_TIMEOUT_MS);
    }
}
