/** The options of `submit` for a health check and a readiness check. */
import { type Command, InvalidArgumentError } from 'commander';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { CheckRequests } from '../../../protocol/tasks/spec/health.ts';
import { seconds, wholeNumber } from '../../core/arguments.ts';

type Check = NonNullable<CheckRequests['readinessCheck']>;
type Kind = 'health' | 'ready';

export type CheckOptions = Partial<
  Record<`${Kind}Cmd`, string> &
    Record<`${Kind}Http`, Check['http']> &
    Record<`${Kind}Tcp`, Check['tcp']> &
    Record<`${Kind}${'Delay' | 'Interval' | 'Timeout'}` | 'healthFailures' | 'healthGrace', number>
>;

export function addCheckOptions(command: Command): void {
  addCommon(command, 'health', 'healthy')
    .option('--health-failures <count>', 'in a row, then it is killed; 0: never (3)', wholeNumber)
    .option('--health-grace <time>', 'from its start: failures do not count yet (10s)', seconds);
  addCommon(command, 'ready', 'ready');
}

/** Throws BAD_ARGUMENT. */
export function checkFields(options: CheckOptions): CheckRequests {
  const healthCheck = checkOf('health', options, {
    consecutiveFailures: options.healthFailures,
    gracePeriodSeconds: options.healthGrace,
  });
  const readinessCheck = checkOf('ready', options);
  return { ...(healthCheck && { healthCheck }), ...(readinessCheck && { readinessCheck }) };
}

function addCommon(command: Command, kind: Kind, state: string): Command {
  return command
    .option(`--${kind}-cmd <line>`, `it is ${state} when this ends with 0 inside it`)
    .option(
      `--${kind}-http <url>`,
      'or when a GET is answered: /path on its PORT0, 8080/path, https:8443',
      httpValue,
    )
    .option(`--${kind}-tcp <port>`, 'or when this port is open: 5432, PORT0', tcpValue)
    .option(`--${kind}-delay <time>`, 'before the first check (15s)', seconds)
    .option(`--${kind}-interval <time>`, 'between two checks (10s)', seconds)
    .option(`--${kind}-timeout <time>`, 'of one check (20s)', seconds);
}

function checkOf(kind: Kind, options: CheckOptions, more: object = {}): Check | undefined {
  const what = {
    command: options[`${kind}Cmd`],
    http: options[`${kind}Http`],
    tcp: options[`${kind}Tcp`],
  };
  const given = Object.entries({
    ...what,
    delaySeconds: options[`${kind}Delay`],
    intervalSeconds: options[`${kind}Interval`],
    timeoutSeconds: options[`${kind}Timeout`],
    ...more,
  }).filter(([, value]) => value !== undefined);
  if (given.length === 0) return undefined;
  if (given.filter(([name]) => name in what).length !== 1)
    throw new MesozooError(
      'BAD_ARGUMENT',
      `give one of --${kind}-cmd, --${kind}-http and --${kind}-tcp`,
    );
  return Object.fromEntries(given);
}

function httpValue(text: string): Check['http'] {
  const form =
    /^(?:(https?):(?:\/\/(?:localhost|127\.0\.0\.1)?)?)?:?(\d+|\$?PORT\d+)?(\/(?!\/).*)?$/;
  const match = form.exec(text);
  if (match === null)
    throw new InvalidArgumentError(
      'Expected a port and a path of the task itself: /health, 8080/health, https:PORT1/.',
    );
  const [, scheme, port = 'PORT0', path = '/'] = match;
  return { ...tcpValue(port), path, ...(scheme === 'https' && { scheme }) };
}

function tcpValue(text: string): Check['tcp'] {
  if (/^\d+$/.test(text)) return { port: Number(text) };
  if (/^\$?PORT\d+$/.test(text)) return { port: text.replace('$', '') };
  throw new InvalidArgumentError('Expected a port: 5432, or PORT0 for the first one of --ports.');
}
