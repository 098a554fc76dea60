/** `mesozoo audit`: prints the audit log. */
import type { Command } from 'commander';
import type { AuditEntry } from '#protocol/auth/user-api.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { pages } from '#runtime/nats/pages.ts';
import { parseCount } from '../../core/arguments.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { formatTable } from '../../format/table.ts';
import { createTimeParser, formatLocalTime } from '../../format/times.ts';

interface Options {
  readonly user?: string;
  readonly action?: string;
  readonly since?: number;
  readonly last?: number;
}

const DEFAULT_ENTRIES = 50;

export function addAudit(program: Command, deps: CommandDeps): void {
  const command = program
    .command('audit')
    .description('show the audit log, including denied requests')
    .option('--user <user>', "show only this user's entries (non-operators see only their own)")
    .option('--action <name>', 'show only this request or group of requests: task.kill, role')
    .option('--since <time>', 'yesterday, 8:00, 2h', createTimeParser('past'))
    .option(
      '--last <count>',
      `show only the newest entries (default: ${DEFAULT_ENTRIES}; all with --since)`,
      parseCount,
    )
    .addHelpText(
      'after',
      `
A user's task actions within one minute are merged into one entry, which lists the first ids. NATS does not report a
client's address, so the origin after "NATS" is the one that the client claimed.

Examples:
  mesozoo audit
  mesozoo audit --user ada --since yesterday
  mesozoo audit --action user --json`,
    );
  setAction(deps, command, async (context, options: Options) => {
    const entries = (await readNewestEntries(context.connection, options)).reverse();
    if (context.json) context.printJson(entries);
    else
      context.print(entries.length > 0 ? formatAuditTable(entries) : 'No audit entries match.\n');
    return exitCodes.ok;
  });
}

async function readNewestEntries(connection: Connection, options: Options): Promise<AuditEntry[]> {
  const { user, action, since: sinceMs } = options;
  const { last = sinceMs === undefined ? DEFAULT_ENTRIES : Number.POSITIVE_INFINITY } = options;
  const all: AuditEntry[] = [];
  const limit = Math.min(limits.listPage, last);
  for await (const page of pages(connection, 'user.audit', { user, action, sinceMs, limit })) {
    all.push(...page.entries);
    if (all.length >= last) break;
  }
  return all.slice(0, last);
}

function formatAuditTable(entries: readonly AuditEntry[]): string {
  return formatTable<AuditEntry>(
    [
      { title: 'TIME', value: ({ atMs }) => formatLocalTime(atMs) },
      { title: 'USER', value: ({ user }) => user },
      { title: 'FROM', value: ({ from }) => from },
      {
        title: 'ACTION',
        value: ({ action, count }) => (count > 1 ? `${action} ×${count}` : action),
      },
      {
        title: 'TARGETS',
        value: ({ targets, denied }) =>
          [targets.join(', '), denied && '(denied)'].filter(Boolean).join(' '),
      },
    ],
    entries,
  );
}
