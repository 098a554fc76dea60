/** What a view shows is asked for again and again while it can be seen: a hidden tab costs the cluster nothing. */
import { signal } from '@preact/signals';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { ask, isLive, linkEpoch } from './link.ts';
import { asRefusal, type Refusal } from './refusal.ts';

export interface Asked<Value> {
  /** The last that has come: it stays while the next is under way, and when that fails. */
  readonly value?: Value | undefined;
  /** Of the last try. */
  readonly error?: Refusal | undefined;
  /** `value` answers a former question. */
  readonly isStale: boolean;
  refresh(): void;
}

export interface Pace {
  /** Between an answer and the next question; 0: only once. */
  readonly everyMs?: number;
}

const round = signal(0);

/** Something was changed. */
export function askAllAgain(): void {
  round.value += 1;
}

/** Without a body nothing is asked. */
export function useAsked<Reply>(name: string, body: object | undefined, pace?: Pace): Asked<Reply> {
  return useLoaded(body && `${name} ${JSON.stringify(body)}`, () => ask<Reply>(name, body), pace);
}

/** `key` says what `load` asks for; without one nothing is. `load` rejects with a Refusal. */
export function useLoaded<Value>(
  key: string | undefined,
  load: () => Promise<Value>,
  { everyMs = 2_000 }: Pace = {},
): Asked<Value> {
  const [got, setGot] = useState<{ key: string; value: Value }>();
  const [failed, setFailed] = useState<{ key: string; error: Refusal }>();
  const [ownRound, setOwnRound] = useState(0);
  const latest = useRef(load);
  latest.current = load;
  // A plain effect would ask only after the next frame.
  useLayoutEffect(() => {
    if (key === undefined || !isLive.value) return;
    let isWanted = true;
    const stop = repeat(async () => {
      try {
        const value = await latest.current();
        if (!isWanted) return;
        setGot({ key, value });
        setFailed(undefined);
      } catch (error) {
        const refusal = asRefusal(error);
        if (isWanted) setFailed({ key, error: refusal });
      }
    }, everyMs);
    return () => {
      isWanted = false;
      stop();
    };
  }, [key, everyMs, ownRound, round.value, isLive.value, linkEpoch.value]);
  return {
    value: got?.value,
    error: failed?.key === key ? failed?.error : undefined,
    isStale: got !== undefined && got.key !== key,
    refresh: () => setOwnRound((before) => before + 1),
  };
}

/** At once, and then `everyMs` after each end, until what it returns is called. */
export function repeat(run: () => Promise<void>, everyMs: number): () => void {
  const ending = new AbortController();
  const { signal } = ending;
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
    ending.abort();
    clearTimeout(timer);
  };
}
