/** `mesozoo page`: the address of the cluster's page, with the login of who asks. */
import { hostname } from 'node:os';
import type { Command } from 'commander';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { readMasters } from '../../core/cluster-status.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { foreignText } from '../../format/foreign-text.ts';
import { pageLink } from '../../format/page-link.ts';

export function addPage(program: Command, deps: CommandDeps): void {
  const command = program
    .command('page')
    .description("the address of the cluster's page, with your login in it")
    .addHelpText(
      'after',
      `
The link holds your password: it is for your own browser alone.

Examples:
  mesozoo page`,
    );
  addClusterOptions(command).action(() =>
    runWithCluster(deps, command, async (context) => {
      const { connection } = context;
      const masters = await readMasters(connection, { repeatable: true });
      const master = masters.find(({ leads }) => leads) ?? masters[0];
      if (master === undefined)
        throw new MesozooError('UNAVAILABLE', 'no master runs: see "mesozoo status"');
      const name = master.hostname === hostname() ? 'localhost' : master.hostname;
      const url = pageLink(
        `${name.includes(':') ? `[${name}]` : name}:${master.port}`,
        connection.login,
      );
      if (context.json) context.printJson({ url });
      else context.print(`${foreignText(url)}\n`);
      return exitCodes.ok;
    }),
  );
}
