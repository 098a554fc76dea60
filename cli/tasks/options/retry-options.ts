/** The options of `submit` for further attempts. */
import type { Command } from 'commander';
import { MesozooError } from '#protocol/core/errors.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { parseCount, parseInteger, parseNumber, parseSecondsOption } from '../../core/arguments.ts';

export interface RetryOptions {
  readonly retry?: number;
  readonly retryDelay?: number;
  readonly retryBackoff?: number;
  readonly retryMaxDelay?: number;
  readonly retryJitter?: number;
  readonly retryExcept?: number[];
}

export function addRetryOptions(command: Command, kind: 'command' | 'call' = 'command'): Command {
  const byDefault = kind === 'command' ? ' (default: 1)' : '';
  command
    .option('--retry <attempts>', `maximum number of attempts${byDefault}`, parseInteger)
    .option(
      '--retry-delay <time>',
      'delay before the second attempt (default: 1s)',
      parseSecondsOption,
    )
    .option(
      '--retry-backoff <factor>',
      'multiply the delay by this after each retry (default: 1)',
      parseNumber,
    )
    .option('--retry-max-delay <time>', 'longest delay (default: 24h)', parseSecondsOption)
    .option(
      '--retry-jitter <share>',
      'shorten each delay at random by up to this share, from 0 to 1',
      parseNumber,
    );
  if (kind === 'call') return command;
  return command.option(
    '--retry-except <codes>',
    'exit codes that are not retried (comma-separated)',
    (text: string, before: readonly number[] = []) => [
      ...before,
      ...text.split(',').map(parseCount),
    ],
  );
}

/** Throws BAD_ARGUMENT if the options would have no effect. */
export function buildRetry(options: RetryOptions): SubmitInput['retry'] {
  const {
    retry: attempts,
    retryDelay,
    retryBackoff,
    retryMaxDelay,
    retryJitter,
    retryExcept,
  } = options;
  const policy = {
    ...(retryDelay !== undefined && { delaySeconds: retryDelay }),
    ...(retryBackoff !== undefined && { backoffFactor: retryBackoff }),
    ...(retryMaxDelay !== undefined && { maxDelaySeconds: retryMaxDelay }),
    ...(retryJitter !== undefined && { jitter: retryJitter }),
    ...(retryExcept !== undefined && { nonRetryableExitCodes: retryExcept }),
  };
  if (attempts !== undefined) return { attempts, ...policy };
  if (Object.keys(policy).length === 0) return undefined;
  throw new MesozooError(
    'BAD_ARGUMENT',
    'the --retry-… options need --retry ATTEMPTS, because a task has one attempt by default',
  );
}
