/** The parts of a cluster get no signal that is sent to the process that started them: they would outlive an interrupted bench. */
const SIGNALS = ['SIGINT', 'SIGTERM'] as const;
const stops = new Set<() => Promise<void>>();

/** Gives what stops it once, when it is called or when this process is told to end. */
export function alsoWhenInterrupted(stop: () => Promise<void>): () => Promise<void> {
  let stopping: Promise<void> | undefined;
  const stopOnce = () => {
    stopping ??= stop().finally(() => {
      stops.delete(stopOnce);
      if (stops.size === 0) for (const signal of SIGNALS) process.off(signal, interrupted);
    });
    return stopping;
  };
  if (stops.size === 0) for (const signal of SIGNALS) process.on(signal, interrupted);
  stops.add(stopOnce);
  return stopOnce;
}

function interrupted(signal: NodeJS.Signals): void {
  // A second one ends the process at once.
  for (const each of SIGNALS) process.off(each, interrupted);
  const stopped = Promise.allSettled([...stops].map((stop) => stop()));
  void stopped.then(() => process.kill(process.pid, signal));
}
