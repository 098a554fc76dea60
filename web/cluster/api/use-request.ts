/** Hooks that poll the cluster for a view's data. Polling pauses while the tab is hidden. */
import { computed, signal } from '@preact/signals';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { CallName, CallReply, ExactRequest } from '../../../protocol/nats/calls.ts';
import { type ApiError, asApiError } from './api-error.ts';
import { clusterNowMs, connectionEpoch, isLive, sendRequest } from './connection.ts';

export interface RequestState<Value> {
  /**
   * The latest successful reply. It is kept while the next request is pending, and if that one
   * fails.
   */
  readonly value?: Value | undefined;
  /** The error of the latest request. */
  readonly error?: ApiError | undefined;
  /** True if `value` is the reply to a different, earlier request. */
  readonly isStale: boolean;
  /** Set while `value` could not be refreshed in time: when it was loaded. */
  readonly outdatedSinceMs?: number | undefined;
  refresh(): void;
}

export interface PollOptions {
  /** Delay between a reply and the next request. 0 disables polling. */
  readonly everyMs?: number;
}

/** A value counts as outdated when its refresh is this late, without waiting for the timeout. */
const OVERDUE_MS = 4_000;
/** After the tab was hidden, every value is late, and most refresh at once. */
const OVERDUE_MIN_MS = 500;

const refreshCount = signal(0);
const outdatedTimes = signal<readonly number[]>([]);

/** When the oldest outdated value on the page was loaded. Undefined if all are current. */
export const pageOutdatedSinceMs = computed(() =>
  outdatedTimes.value.length === 0 ? undefined : Math.min(...outdatedTimes.value),
);

/** Reloads all mounted requests, for example after a write. */
export function refreshAll(): void {
  refreshCount.value += 1;
}

/** Polls an endpoint. No request is sent while `body` is undefined. */
export function useRequest<Name extends CallName, Field extends PropertyKey = never>(
  name: Name,
  body: ExactRequest<Name, Field> | undefined,
  options?: PollOptions,
): RequestState<CallReply<Name>> {
  return usePolling(
    body && `${name} ${JSON.stringify(body)}`,
    () => sendRequest<Name>(name, body!),
    options,
  );
}

/**
 * Polls `load`, which may reject with an ApiError. `key` identifies the request; undefined disables
 * it.
 */
export function usePolling<Value>(
  key: string | undefined,
  load: () => Promise<Value>,
  { everyMs = 2_000 }: PollOptions = {},
): RequestState<Value> {
  const [loaded, setLoaded] = useState<{ key: string; value: Value; atMs: number }>();
  const [isOverdue, setOverdue] = useState(false);
  const [failed, setFailed] = useState<{ key: string; error: ApiError }>();
  const [localRefreshCount, setLocalRefreshCount] = useState(0);
  const latest = useRef({ load, loaded });
  latest.current = { load, loaded };
  // A plain effect would delay the request until after the next frame.
  useLayoutEffect(() => {
    if (key === undefined) return;
    if (!isLive.value) return setOverdue(true);
    let isCurrent = true;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const stop = repeat(async () => {
      const dueAtMs = (latest.current.loaded?.atMs ?? 0) + everyMs + OVERDUE_MS;
      timer = setTimeout(setOverdue, Math.max(OVERDUE_MIN_MS, dueAtMs - clusterNowMs()), true);
      try {
        const value = await latest.current.load();
        if (!isCurrent) return;
        setLoaded({ key, value, atMs: clusterNowMs() });
        setFailed(undefined);
        setOverdue(false);
      } catch (error) {
        const apiError = asApiError(error);
        if (isCurrent) setFailed({ key, error: apiError });
      } finally {
        clearTimeout(timer);
      }
    }, everyMs);
    return () => {
      isCurrent = false;
      clearTimeout(timer);
      stop();
    };
  }, [key, everyMs, localRefreshCount, refreshCount.value, isLive.value, connectionEpoch.value]);
  const error = failed?.key === key ? failed?.error : undefined;
  // Without polling, the value of the same request does not change.
  const canAge = key !== undefined && (everyMs > 0 || loaded?.key !== key);
  const outdatedSinceMs = canAge && (isOverdue || error !== undefined) ? loaded?.atMs : undefined;
  useReportOutdated(error?.isAnswer ? undefined : outdatedSinceMs);
  return {
    value: loaded?.value,
    error,
    outdatedSinceMs,
    isStale: loaded !== undefined && loaded.key !== key,
    refresh: () => setLocalRefreshCount((before) => before + 1),
  };
}

function useReportOutdated(sinceMs: number | undefined): void {
  useLayoutEffect(() => {
    if (sinceMs === undefined) return;
    outdatedTimes.value = [...outdatedTimes.peek(), sinceMs];
    return () => {
      outdatedTimes.value = outdatedTimes
        .peek()
        .toSpliced(outdatedTimes.peek().indexOf(sinceMs), 1);
    };
  }, [sinceMs]);
}

/** Calls `run` now, and again `everyMs` after each completion. Returns a function that stops it. */
export function repeat(run: () => Promise<void>, everyMs: number): () => void {
  const controller = new AbortController();
  const { signal } = controller;
  let timer: ReturnType<typeof setTimeout> | undefined;
  const again = () => {
    if (document.hidden)
      document.addEventListener('visibilitychange', again, { once: true, signal });
    else void once();
  };
  const once = async () => {
    await run();
    if (everyMs > 0 && !signal.aborted) timer = setTimeout(again, everyMs);
  };
  void once();
  return () => {
    controller.abort();
    clearTimeout(timer);
  };
}
