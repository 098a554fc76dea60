/**
 * Stops test clusters on SIGINT and SIGTERM. Their processes do not receive the parent's signals,
 * and would outlive an interrupted benchmark.
 */
const SIGNALS = ['SIGINT', 'SIGTERM'] as const;
const stops = new Set<() => Promise<void>>();

/** Returns a function that runs `stop` at most once. A signal to this process calls it too. */
export function registerInterruptCleanup(stop: () => Promise<void>): () => Promise<void> {
  let stopping: Promise<void> | undefined;
  const stopOnce = () => {
    stopping ??= stop().finally(() => {
      stops.delete(stopOnce);
      if (stops.size === 0) for (const signal of SIGNALS) process.off(signal, onSignal);
    });
    return stopping;
  };
  if (stops.size === 0) for (const signal of SIGNALS) process.on(signal, onSignal);
  stops.add(stopOnce);
  return stopOnce;
}

function onSignal(signal: NodeJS.Signals): void {
  // A second signal terminates the process immediately.
  for (const each of SIGNALS) process.off(each, onSignal);
  const stopped = Promise.allSettled([...stops].map((stop) => stop()));
  void stopped.then(() => process.kill(process.pid, signal));
}
