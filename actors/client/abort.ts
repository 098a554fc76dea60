/** Lets an AbortSignal end the calls of the promise-based wrappers. */
import { AbortedError } from '#protocol/core/errors.ts';

export interface Abortable {
  /**
   * Makes the call fail with the signal's reason. If the call may have changed something by then,
   * it fails with the indefinite MesozooError ABORTED instead, whose `cause` is the reason.
   */
  readonly signal?: AbortSignal | undefined;
}

const handlersBySignal = new WeakMap<object, Set<() => void>>();

/**
 * Calls `handler` when the signal aborts, until `stop`. All handlers of a signal share one listener,
 * because many calls may have the same signal, and Node searches all listeners to add or remove one.
 */
export function listenForAbort(
  signal: AbortSignal | undefined,
  handler: () => void,
): { stop(): void } {
  if (signal === undefined) return { stop: () => undefined };
  const handlers = handlersBySignal.getOrInsertComputed(signal, () => new Set());
  handlers.add(handler);
  signal.addEventListener('abort', callHandlers);
  return {
    stop: () => {
      handlers.delete(handler);
      if (handlers.size === 0) signal.removeEventListener('abort', callHandlers);
    },
  };
}

function callHandlers(this: AbortSignal): void {
  for (const handler of handlersBySignal.get(this) ?? []) handler();
}

/**
 * Like `new Promise(start)`, but an abort calls `onAbort` and rejects with the signal's reason. If
 * the signal is aborted already, neither function is called.
 */
export function awaitAbortable<Value>(
  signal: AbortSignal | undefined,
  start: (resolve: (value: Value) => void, reject: (error: unknown) => void) => void,
  onAbort?: () => void,
): Promise<Value> {
  if (signal === undefined) return new Promise(start);
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const fail = (error: unknown) => {
      listener.stop();
      reject(error);
    };
    const succeed = (value: Value) => {
      listener.stop();
      resolve(value);
    };
    const abort = () => {
      fail(signal.reason);
      onAbort?.();
    };
    const listener = listenForAbort(signal, abort);
    try {
      start(succeed, fail);
    } catch (error) {
      fail(error);
    }
  });
}

/** For a request that cannot be taken back: once it has started, an abort rejects with ABORTED. */
export async function awaitWrite<Value>(
  signal: AbortSignal | undefined,
  start: (resolve: (value: Value) => void, reject: (error: unknown) => void) => void,
): Promise<Value> {
  signal?.throwIfAborted();
  try {
    return await awaitAbortable(signal, start);
  } catch (error) {
    throw isAbortOf(signal, error) ? new AbortedError(error) : error;
  }
}

export function isAbortOf(signal: AbortSignal | undefined, error: unknown): boolean {
  return signal?.aborted === true && error === signal.reason;
}

/** If the signal aborts while `open` runs, closes what that opens later. */
export function openAbortable<Opened extends { close(): Promise<void> }>(
  signal: AbortSignal | undefined,
  open: () => Promise<Opened>,
): Promise<Opened> {
  return awaitAbortable(signal, (resolve, reject) => {
    open()
      .then((opened) => (signal?.aborted ? opened.close() : resolve(opened)))
      .catch(reject);
  });
}

/**
 * Starts something that lasts, such as a watch, and calls its method `stopName` when the signal
 * aborts. Throws the reason of a signal that is aborted already.
 */
export function stopOnAbort<Name extends string, Handle extends Record<Name, () => void>>(
  signal: AbortSignal | undefined,
  stopName: Name,
  start: () => Handle,
): Handle {
  signal?.throwIfAborted();
  const handle = start();
  const stop: (done?: () => void) => void = handle[stopName].bind(handle);
  const abort = () => handle[stopName]();
  const listener = listenForAbort(signal, abort);
  // A signal that lives long must not retain the handles that their users have stopped.
  return Object.assign(handle, {
    [stopName]: (done?: () => void) => {
      listener.stop();
      stop(done);
    },
  });
}
