/**
 * `mesozoo log-level [LEVEL] [PROCESS]`: shows or temporarily changes the log level of coords,
 * masters and agents.
 */

import type { Command } from 'commander';
import { type LogLevelReply, logLevelRequest } from '#protocol/cluster/log-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { formatDuration } from '#protocol/core/format.ts';
import { toValidationError } from '#protocol/core/validation.ts';
import { parseSecondsOption } from '../../core/arguments.ts';
import { addClusterOptions } from '../../core/options.ts';
import { printResult } from '../../core/print-result.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { formatTable } from '../../format/table.ts';
import { queryProcesses } from './process-query.ts';

export function addLogLevel(program: Command, deps: CommandDeps): void {
  const command = program
    .command('log-level')
    .description('show or temporarily change log levels')
    .argument(
      '[level]',
      'debug, info, warn, error, fatal, silent or reset; omit it to list the current levels',
    )
    .argument(
      '[process]',
      'a process name such as agent-1, or a kind: coord, master, agent (default: all)',
    )
    .option(
      '--for <time>',
      'revert after this time: 90s, 5m, at most a day (default: 10m)',
      parseSecondsOption,
    )
    .addHelpText(
      'after',
      `
Examples:
  mesozoo log-level
  mesozoo log-level debug agent-1 --for 5m
  mesozoo log-level reset`,
    );
  addClusterOptions(command).action(
    async (level: string | undefined, process: string | undefined, options: { for?: number }) => {
      const input = { level, process, durationSeconds: options.for };
      const request = logLevelRequest.safeParse(input);
      if (!request.success)
        return command.error(`error: ${toValidationError(request.error, input).message}`);
      return runWithCluster(deps, command, async (context) => {
        const replies = await queryProcesses(context.connection, request.data);
        if (replies.length === 0)
          throw new MesozooError(
            'UNAVAILABLE',
            `no process${process === undefined ? '' : ` named ${process}`} responded; mesozoo log-level lists the names`,
          );
        return printResult(context, replies, formatLevelTable(replies));
      });
    },
  );
}

function formatLevelTable(replies: readonly LogLevelReply[]): string {
  return formatTable(
    [
      { title: 'PROCESS', value: ({ process }) => process },
      { title: 'LEVEL', value: ({ level }) => level },
      {
        title: 'FOR',
        value: ({ secondsLeft }) => secondsLeft && formatDuration(secondsLeft * 1000),
      },
      { title: 'DEFAULT', value: ({ usualLevel }) => usualLevel },
    ],
    replies,
  );
}
