/** The health check and readiness check options of `submit`. */
import { type Command, InvalidArgumentError } from 'commander';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Probe } from '#protocol/tasks/spec/check-kinds.ts';
import type { CheckRequests } from '#protocol/tasks/spec/health.ts';
import { parseInteger, parseSecondsOption } from '../../core/arguments.ts';

type Check = NonNullable<CheckRequests['readinessCheck']>;
type Kind = 'health' | 'ready';

export type CheckOptions = Partial<
  Record<`${Kind}Cmd`, string> &
    Record<`${Kind}Http`, Check['http']> &
    Record<`${Kind}Tcp`, Check['tcp']> &
    Record<`${Kind}${'Delay' | 'Interval' | 'Timeout'}` | 'healthFailures' | 'healthGrace', number>
>;

export function addCheckOptions(command: Command): void {
  addCommonOptions(command, 'health', 'healthy')
    .option(
      '--health-failures <count>',
      'kill the task after this many consecutive failures; 0 never does (default: 3)',
      parseInteger,
    )
    .option(
      '--health-grace <time>',
      'ignore failures for this long after the start (default: 10s)',
      parseSecondsOption,
    );
  addCommonOptions(command, 'ready', 'ready');
}

/** Throws BAD_ARGUMENT. */
export function buildCheckFields(options: CheckOptions): CheckRequests {
  const healthCheck = buildCheck('health', options, {
    consecutiveFailures: options.healthFailures,
    gracePeriodSeconds: options.healthGrace,
  });
  const readinessCheck = buildCheck('ready', options);
  return { ...(healthCheck && { healthCheck }), ...(readinessCheck && { readinessCheck }) };
}

function addCommonOptions(command: Command, kind: Kind, state: string): Command {
  return command
    .option(`--${kind}-cmd <line>`, `the task is ${state} when this command exits with 0 inside it`)
    .option(
      `--${kind}-http <url>`,
      'check with an HTTP GET: /path (on PORT0), 8080/path or https:8443',
      parseHttpCheck,
    )
    .option(`--${kind}-tcp <port>`, 'check that a TCP port is open: 5432 or PORT0', parseTcpCheck)
    .option(
      `--${kind}-delay <time>`,
      'delay before the first check (default: 15s)',
      parseSecondsOption,
    )
    .option(`--${kind}-interval <time>`, 'time between checks (default: 10s)', parseSecondsOption)
    .option(`--${kind}-timeout <time>`, 'timeout of each check (default: 20s)', parseSecondsOption);
}

function buildCheck(kind: Kind, options: CheckOptions, more: object = {}): Check | undefined {
  const probes = {
    command: options[`${kind}Cmd`],
    http: options[`${kind}Http`],
    tcp: options[`${kind}Tcp`],
    // Only a file can give `argv`.
  } satisfies Record<Exclude<Probe['kind'], 'argv'>, unknown>;
  const fields = Object.entries({
    ...probes,
    delaySeconds: options[`${kind}Delay`],
    intervalSeconds: options[`${kind}Interval`],
    timeoutSeconds: options[`${kind}Timeout`],
    ...more,
  }).filter(([, value]) => value !== undefined);
  if (fields.length === 0) return undefined;
  if (fields.filter(([name]) => name in probes).length !== 1)
    throw new MesozooError(
      'BAD_ARGUMENT',
      `specify exactly one of --${kind}-cmd, --${kind}-http and --${kind}-tcp`,
    );
  return Object.fromEntries(fields);
}

function parseHttpCheck(text: string): Check['http'] {
  const form =
    /^(?:(https?):(?:\/\/(?:localhost|127\.0\.0\.1)?)?)?:?(\d+|\$?PORT\d+)?(\/(?!\/).*)?$/;
  const match = form.exec(text);
  if (match === null)
    throw new InvalidArgumentError(
      'Expected a port and path of the task, such as /health, 8080/health or https:PORT1/.',
    );
  const [, scheme, port = 'PORT0', path = '/'] = match;
  return { ...parseTcpCheck(port), path, ...(scheme === 'https' && { scheme }) };
}

function parseTcpCheck(text: string): Check['tcp'] {
  if (/^\d+$/.test(text)) return { port: Number(text) };
  if (/^\$?PORT\d+$/.test(text)) return { port: text.replace('$', '') };
  throw new InvalidArgumentError('Expected a port: 5432, or PORT0 for the first one of --ports.');
}
