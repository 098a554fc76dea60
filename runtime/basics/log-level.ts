/** Serves `mz.log.level`, which temporarily changes the log level of a process. */
import type { Clock, ProcessInfo, Timer, Transport } from '#actors/ports/actor.ts';
import { type LogLevel, type LogLevelReply, logLevelRequest } from '#protocol/cluster/log-api.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import type { ProcessLogger } from './log.ts';
import { handleProcessRequest } from './process-requests.ts';

export interface LogLevelOptions {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly log: ProcessLogger;
  readonly cluster: string;
  readonly kind: string;
  readonly process: string;
}

/** Subscribes for the lifetime of the process. */
export function serveLogLevel(options: LogLevelOptions): Omit<ProcessInfo, 'system'> {
  const { transport, clock, log, kind, process } = options;
  // A master's id is its name plus a random suffix per start, so match the bare name too.
  const names = [undefined, kind, process, process.replace(/-[0-9a-f]{8}$/, '')];
  const usualLevel = log.level();
  let reset: { readonly timer: Timer; readonly atMs: number } | undefined;
  let verbosity = 1;

  const changeLevel = (level: LogLevel, durationMs = 0) => {
    reset?.timer.cancel();
    reset = undefined;
    // Log the change at any level, to explain why more or fewer lines follow.
    log.setLevel('info');
    log.info('log level changed', { to: level });
    log.setLevel(level);
    if (level === usualLevel) return;
    const timer = clock.after(durationMs, () => changeLevel(usualLevel));
    reset = { timer, atMs: clock.monotonicMs() + durationMs };
  };

  transport.subscribe(createSubjects(options.cluster).logLevel(), (delivery) =>
    handleProcessRequest(
      delivery,
      options,
      logLevelRequest,
      (request): LogLevelReply | undefined => {
        const { level, durationSeconds } = request;
        if (!names.includes(request.process)) return undefined;
        const losses = log.getLosses();
        if (request.onlyFailing && losses.writeError === undefined) return undefined;
        if (level !== undefined)
          changeLevel(level === 'reset' ? usualLevel : level, durationSeconds * 1000);
        const remaining = reset && {
          secondsLeft: Math.ceil((reset.atMs - clock.monotonicMs()) / 1000),
        };
        return {
          process,
          level: log.level(),
          usualLevel,
          ...remaining,
          ...losses,
          wallMs: clock.wallMs(),
        };
      },
    ),
  );
  return {
    verbosity: () => (log.level() === 'debug' ? Math.max(verbosity, 1) : 0),
    setVerbosity(level, durationMs) {
      verbosity = level;
      changeLevel(level > 0 ? 'debug' : usualLevel, durationMs);
    },
  };
}
