/**
 * Minimal sacctmgr(1), for tools that query a user's accounts. mesozoo has no
 * accounts, and a job may specify any. With an empty list Snakemake uses the account that it was
 * given; it would stop at a list without that account.
 */
import { failUsage, type SlurmCommand } from '../command.ts';
import { ACCOUNTING_OPTIONS } from '../formats.ts';

const NO_ACCOUNTS =
  'mesozoo has no accounts, and a job may specify any; shares are set per queue: mesozoo role --help';

export const sacctmgr: SlurmCommand = {
  usage: 'sacctmgr list|show ENTITY',
  options: ACCOUNTING_OPTIONS,
  ignored: {
    's|associations i|immediate Q|quiet r|readonly': 'there is nothing to list or to change',
  },
  async run(call, options, [verb]) {
    if (verb !== 'list' && verb !== 'show') failUsage(NO_ACCOUNTS);
    if (!options.has('noheader')) call.report(NO_ACCOUNTS);
  },
};
