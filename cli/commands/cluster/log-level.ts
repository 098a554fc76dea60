/** `mesozoo log-level [LEVEL] [PROCESS]`: how much running coords, masters and agents log. */

import type { Command } from 'commander';
import {
  type LogLevelReply,
  type LogLevelRequest,
  logLevelRequest,
} from '../../../protocol/cluster/log-api.ts';
import { decode, encode } from '../../../protocol/core/codec.ts';
import { type ErrorBody, MesozooError } from '../../../protocol/core/errors.ts';
import { problemOf } from '../../../protocol/core/problem.ts';
import { ANY_MACHINE, inboxFor } from '../../../protocol/nats/subjects.ts';
import type { Connection } from '../../../runtime/nats/client-connection.ts';
import { seconds } from '../../core/arguments.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { duration, table } from '../../format/table.ts';

const FIRST_ANSWER_MS = 5000;
/** Nobody knows how many will answer. */
const NEXT_ANSWER_MS = 500;

export function addLogLevel(program: Command, deps: CommandDeps): void {
  const command = program
    .command('log-level')
    .description('how much coords, masters and agents log; changes it for a time')
    .argument(
      '[level]',
      'debug, info, warn, error, fatal, silent, or reset; without it they are listed',
    )
    .argument('[process]', 'a name, agent-1, or a kind: coord, master, agent (all)')
    .option('--for <time>', 'then it is as before: 90s, 5m, a day at most (10m)', seconds)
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
      const given = { level, process, durationSeconds: options.for };
      const request = logLevelRequest.safeParse(given);
      if (!request.success)
        return command.error(`error: ${problemOf(request.error, given).message}`);
      return runWithCluster(deps, command, async (context) => {
        const replies = await gather(context.connection, request.data);
        if (replies.length === 0)
          throw new MesozooError(
            'UNAVAILABLE',
            `no process${process === undefined ? '' : ` called ${process}`} answers; mesozoo log-level lists their names`,
          );
        if (context.json) context.printJson(replies);
        else context.print(levelTable(replies));
        return exitCodes.ok;
      });
    },
  );
}

function gather(
  { ports, subjects }: Connection,
  request: LogLevelRequest,
): Promise<LogLevelReply[]> {
  const { transport, clock } = ports;
  const reply = `${inboxFor(transport.inbox, ANY_MACHINE)}.log.level`;
  const replies: LogLevelReply[] = [];
  return new Promise((resolve, reject) => {
    const end = () => {
      listening.unsubscribe();
      resolve(replies.sort((a, b) => a.process.localeCompare(b.process)));
    };
    let timer = clock.after(FIRST_ANSWER_MS, end);
    const listening = transport.subscribe(reply, ({ payload, status }) => {
      const answer = status === undefined ? decode(payload).value : undefined;
      if (answer?.error !== undefined) reject(MesozooError.fromBody(answer.error as ErrorBody));
      else if (answer !== undefined) replies.push(answer as unknown as LogLevelReply);
      timer.cancel();
      timer = clock.after(NEXT_ANSWER_MS, end);
    });
    transport.publish(subjects.logLevel(), encode(request, 'json'), { reply });
  });
}

function levelTable(replies: readonly LogLevelReply[]): string {
  return table(
    [
      { title: 'PROCESS', value: ({ process }) => process },
      { title: 'LEVEL', value: ({ level }) => level },
      { title: 'FOR', value: ({ secondsLeft }) => secondsLeft && duration(secondsLeft * 1000) },
      { title: 'USUALLY', value: ({ usualLevel }) => usualLevel },
    ],
    replies,
  );
}
