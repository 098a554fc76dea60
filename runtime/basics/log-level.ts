/** Answers `mz.log.level`: a process logs more, or less, for a time. */
import type { Clock, ProcessFacts, Timer, Transport } from '../../actors/ports/actor.ts';
import {
  type LogLevel,
  type LogLevelReply,
  logLevelRequest,
} from '../../protocol/cluster/log-api.ts';
import { subjectsOf } from '../../protocol/nats/subjects.ts';
import { answerRequest } from '../process/process-requests.ts';
import type { ProcessLogger } from './log.ts';

export interface LogLevelOptions {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly log: ProcessLogger;
  readonly cluster: string;
  readonly kind: string;
  readonly process: string;
}

/** For as long as the process lives. */
export function serveLogLevel(options: LogLevelOptions): Omit<ProcessFacts, 'system'> {
  const { transport, clock, log, kind, process } = options;
  // A master's id is its name and a part that is new with each start.
  const names = [undefined, kind, process, process.replace(/-[0-9a-f]{8}$/, '')];
  const usualLevel = log.level();
  let reset: { readonly timer: Timer; readonly atMs: number } | undefined;
  let verbosity = 1;

  const change = (level: LogLevel, durationMs = 0) => {
    reset?.timer.cancel();
    reset = undefined;
    // This line is written at every level: it tells why there are more lines behind it, or none.
    log.setLevel('info');
    log.info('log level changed', { to: level });
    log.setLevel(level);
    if (level === usualLevel) return;
    const timer = clock.after(durationMs, () => change(usualLevel));
    reset = { timer, atMs: clock.monotonicMs() + durationMs };
  };

  transport.subscribe(subjectsOf(options.cluster).logLevel(), (delivery) =>
    answerRequest(delivery, options, logLevelRequest, (request): LogLevelReply | undefined => {
      const { level, durationSeconds } = request;
      if (!names.includes(request.process)) return undefined;
      if (level !== undefined)
        change(level === 'reset' ? usualLevel : level, durationSeconds * 1000);
      const left = reset && { secondsLeft: Math.ceil((reset.atMs - clock.monotonicMs()) / 1000) };
      return { process, level: log.level(), usualLevel, ...left };
    }),
  );
  return {
    verbosity: () => (log.level() === 'debug' ? Math.max(verbosity, 1) : 0),
    setVerbosity(level, durationMs) {
      verbosity = level;
      change(level > 0 ? 'debug' : usualLevel, durationMs);
    },
  };
}
