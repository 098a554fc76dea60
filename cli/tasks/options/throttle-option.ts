/** `--throttle`, for `submit` and `call`. */
import type { Command } from 'commander';
import type { Throttle } from '#protocol/tasks/spec/throttle.ts';
import { requireValue } from '../../core/arguments.ts';

const PERIOD_SECONDS: Readonly<Record<string, number>> = { s: 1, m: 60, h: 3600 };

export function addThrottleOption(command: Command): Command {
  return command.option(
    '--throttle <KEY=LIMIT>',
    'limit your tasks with this key: db=4 at once, api=10/s, api=6/m, or both: api=2,10/s',
    parseThrottle,
  );
}

function parseThrottle(text: string): Throttle {
  const [, key, atOnce, count, period] =
    /^(.+)=(?=\d)(?:(\d+)(?:,(?=\d)|$))?(?:(\d+)\/([smh]))?$/.exec(text) ?? [];
  return {
    key: requireValue(key, 'Expected a key and a limit, such as db=4, api=10/s or api=2,10/s.'),
    ...(atOnce !== undefined && { atOnce: Number(atOnce) }),
    ...(count !== undefined && { perSecond: Number(count) / PERIOD_SECONDS[period!]! }),
  };
}
