/**
 * Catch-up: serves and receives decided entries for a lagging member. A member that lags too far
 * needs a snapshot.
 */

import { reportedBytes, splitIntoChunks } from '../model/chunks.ts';
import { entriesBetween } from '../model/log-view.ts';
import type { Fetch, Fetched, ReportedEntry, SnapshotNeeded } from '../model/messages.ts';
import { send } from '../model/outbox.ts';
import type { Context } from '../model/state.ts';
import { loadValue } from '../model/values.ts';
import { fetchMissing } from './fetching.ts';
import { learnDecided } from './learner.ts';

/**
 * Most chunks per reply; the requester then fetches again. Limits what is sent to a member that has
 * died meanwhile.
 */
const ANSWER_MESSAGES_MAX = 4;
/** Larger replies use the bulk connection. */
const BULK_BYTES = 64 * 1024;

export function onFetch(context: Context, message: Fetch): void {
  const { state, me, options } = context;
  if (message.after < state.log.compactedUpTo) {
    const { compactedUpTo } = state.log;
    send(context, message.from, { type: 'snapshotNeeded', from: me, compactedUpTo });
    return;
  }
  const entries: ReportedEntry[] = [];
  let bytes = 0;
  for (const held of entriesBetween(state.log, message.after, state.decidedUpTo)) {
    const { slot, ballot } = held;
    const isHeld = message.held[slot - message.after - 1] === ballot;
    const entry: ReportedEntry = isHeld
      ? { slot, ballot }
      : { slot, ballot, value: loadValue(context, held) };
    bytes += reportedBytes(entry);
    if (bytes > ANSWER_MESSAGES_MAX * options.messageBytesMax && entries.length > 0) break;
    entries.push(entry);
  }
  const chunks = splitIntoChunks(entries, options.messageBytesMax);
  chunks.forEach((chunk, index) => {
    send(
      context,
      message.from,
      {
        type: 'fetched',
        from: me,
        last: index === chunks.length - 1,
        decidedUpTo: state.decidedUpTo,
        entries: chunk,
      },
      bytes > BULK_BYTES,
    );
  });
}

export function onFetched(context: Context, message: Fetched): void {
  const { state } = context;
  const before = state.decidedUpTo;
  learnDecided(context, message.entries);
  state.peerCommitIndexes.set(message.from, message.decidedUpTo);
  if (state.fetching?.from !== message.from) return;
  if (message.last) {
    const hasAdvanced = state.decidedUpTo > before;
    if (hasAdvanced || state.decidedUpTo >= message.decidedUpTo) state.fetching = undefined;
    if (hasAdvanced) fetchMissing(context);
  } else {
    state.fetching = { from: message.from, sentMs: state.nowMs };
  }
}

export function onSnapshotNeeded(context: Context, message: SnapshotNeeded): void {
  const { state, options } = context;
  if (message.compactedUpTo <= state.decidedUpTo) return;
  if (state.nowMs - state.snapshotWantedMs < options.timing.electionTimeoutMs) return;
  state.snapshotWantedMs = state.nowMs;
  state.snapshotWanted = { from: message.from };
}
