/** Hooks that poll the cluster for a view's data. Polling pauses while the tab is hidden. */
import { signal } from '@preact/signals';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { CallName, CallReply, ExactRequest } from '../../../protocol/nats/calls.ts';
import { type ApiError, asApiError } from './api-error.ts';
import { connectionEpoch, isLive, sendRequest } from './connection.ts';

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
  refresh(): void;
}

export interface PollOptions {
  /** Delay between a reply and the next request. 0 disables polling. */
  readonly everyMs?: number;
}

const refreshCount = signal(0);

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
  const [loaded, setLoaded] = useState<{ key: string; value: Value }>();
  const [failed, setFailed] = useState<{ key: string; error: ApiError }>();
  const [localRefreshCount, setLocalRefreshCount] = useState(0);
  const latest = useRef(load);
  latest.current = load;
  // A plain effect would delay the request until after the next frame.
  useLayoutEffect(() => {
    if (key === undefined || !isLive.value) return;
    let isCurrent = true;
    const stop = repeat(async () => {
      try {
        const value = await latest.current();
        if (!isCurrent) return;
        setLoaded({ key, value });
        setFailed(undefined);
      } catch (error) {
        const apiError = asApiError(error);
        if (isCurrent) setFailed({ key, error: apiError });
      }
    }, everyMs);
    return () => {
      isCurrent = false;
      stop();
    };
  }, [key, everyMs, localRefreshCount, refreshCount.value, isLive.value, connectionEpoch.value]);
  return {
    value: loaded?.value,
    error: failed?.key === key ? failed?.error : undefined,
    isStale: loaded !== undefined && loaded.key !== key,
    refresh: () => setLocalRefreshCount((before) => before + 1),
  };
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
