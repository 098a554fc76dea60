/** `mesozoo audit`: who did what, when, from where. */
import type { Command } from 'commander';
import type { AuditEntry, UserReplies } from '../../../protocol/auth/user-api.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { Connection } from '../../../runtime/nats/client-connection.ts';
import { countValue } from '../../core/arguments.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { table } from '../../format/table.ts';
import { localTime, momentValue } from '../../format/times.ts';

interface Options {
  readonly user?: string;
  readonly what?: string;
  readonly since?: number;
  readonly last?: number;
}

const SHOWN = 50;

export function addAudit(program: Command, deps: CommandDeps): void {
  const command = program
    .command('audit')
    .description('who did what, when, from where; and what was not allowed')
    .option('--user <user>', 'only of this one; who is no operator sees only their own')
    .option('--what <name>', 'only this request, or these: task.kill, role')
    .option('--since <time>', 'yesterday, 8:00, 2h', momentValue('past'))
    .option('--last <count>', `only the newest (default: ${SHOWN}, with --since all)`, countValue)
    .addHelpText(
      'after',
      `
What one does with tasks within a minute is one line, with the first ids. NATS does not tell where a client is: the
place behind "NATS" is the one that the client has named.

Examples:
  mesozoo audit
  mesozoo audit --user ada --since yesterday
  mesozoo audit --what user --json`,
    );
  addClusterOptions(command).action(async (options: Options) =>
    runWithCluster(deps, command, async (context) => {
      const entries = (await newest(context.connection, options)).reverse();
      if (context.json) context.printJson(entries);
      else context.print(entries.length > 0 ? auditTable(entries) : 'Nothing was noted.\n');
      return exitCodes.ok;
    }),
  );
}

async function newest({ ask, subjects }: Connection, options: Options): Promise<AuditEntry[]> {
  const { user: who, what, since: sinceMs } = options;
  const { last = sinceMs === undefined ? SHOWN : Number.POSITIVE_INFINITY } = options;
  const all: AuditEntry[] = [];
  for (;;) {
    const limit = Math.min(limits.listPage, last - all.length);
    const page = await ask<UserReplies['audit']>(
      subjects.user('audit'),
      { who, what, sinceMs, limit, before: all.at(-1)?.id },
      { repeatable: true },
    );
    all.push(...page.entries);
    if (!page.more || all.length >= last) return all;
  }
}

function auditTable(entries: readonly AuditEntry[]): string {
  return table<AuditEntry>(
    [
      { title: 'WHEN', value: ({ atMs }) => localTime(atMs) },
      { title: 'WHO', value: ({ who }) => who },
      { title: 'FROM', value: ({ from }) => from },
      { title: 'WHAT', value: ({ what, count }) => (count > 1 ? `${what} ×${count}` : what) },
      {
        title: 'OF',
        value: ({ targets, refused }) =>
          [targets.join(', '), refused && '(not allowed)'].filter(Boolean).join(' '),
      },
    ],
    entries,
  );
}
