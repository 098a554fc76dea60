/** `mesozoo ui`: prints the URL of the web UI, including the caller's login. */

import { hostname } from 'node:os';
import type { Command } from 'commander';
import { getClaimedOwner, isVouched } from '#protocol/auth/logins.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { formatWebUiUrl, loginFiles } from '#supervisor/logins/login-files.ts';
import { readMasters } from '../../core/cluster-status.ts';
import { printResult } from '../../core/print-result.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { sanitize } from '../../format/sanitize.ts';

export function addUi(program: Command, deps: CommandDeps): void {
  const command = program
    .command('ui')
    .description('print the URL of the web UI, including your login')
    .addHelpText(
      'after',
      `
The link contains your password: do not share it.

Examples:
  mesozoo ui`,
    );
  setAction(deps, command, async (context) => {
    const { connection } = context;
    const masters = await readMasters(connection, {});
    const master = masters.find(({ isLeader }) => isLeader) ?? masters[0];
    if (master === undefined)
      throw new MesozooError('UNAVAILABLE', 'no master is running: see "mesozoo status"');
    const name = master.hostname === hostname() ? 'localhost' : master.hostname;
    const { login } = connection;
    // The web UI does not know the logins of an external NATS server.
    const isForeign = login && login.user !== 'client' && getClaimedOwner(login) === undefined;
    if (isForeign)
      context.report(`The link has no login: open ${loginFiles.webUi} in the data directory.`);
    if (isVouched(login))
      context.report(`The link has no login: run this command on ${sanitize(master.hostname)}.`);
    const url = formatWebUiUrl(
      `${name.includes(':') ? `[${name}]` : name}:${master.port}`,
      isForeign || isVouched(login) ? undefined : login,
      master.requiresTls && name !== 'localhost' ? 'https' : 'http',
    );
    return printResult(context, { url }, `${sanitize(url)}\n`);
  });
}
