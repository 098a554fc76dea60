/** `mesozoo policy`: by which policy resources are given, and another one while everything runs. */
import { type Command, createArgument } from 'commander';
import {
  type PolicyReplies,
  type PolicySetting,
  policyNames,
  policyRequests,
} from '../../../protocol/cluster/role-api.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';

export function addPolicy(program: Command, deps: CommandDeps): void {
  const command = program
    .command('policy')
    .description('who gets resources first; another policy while everything runs')
    .addArgument(
      createArgument('[policy]', 'the new one; without it, the present one is told').choices(
        policyNames,
      ),
    )
    .option('--strict', 'fcfs: nobody passes the first that waits')
    .addHelpText(
      'after',
      `
fcfs      first come, first served; others may use what the first that waits cannot
lrf       the request that needs the smallest part of the cluster
capacity  the role that has the smallest part of its guarantee, as in YARN
drf       the role that has the smallest dominant share, by weight, as in Mesos

What runs, waits and is offered stays.

Examples:
  mesozoo policy
  mesozoo policy drf
  mesozoo policy fcfs --strict`,
    );
  addClusterOptions(command).action(
    async (policy: string | undefined, { strict = false }: { strict?: boolean }) => {
      const request = policy === undefined ? undefined : { policy, strict };
      refuseWrong(request, strict);
      await runWithCluster(deps, command, async (context) => {
        const { subjects, ask } = context.connection;
        const options = { repeatable: true };
        const reply =
          request === undefined
            ? await ask<PolicyReplies['get']>(subjects.policy('get'), {}, options)
            : await ask<PolicyReplies['set']>(subjects.policy('set'), request, options);
        if (context.json) context.printJson(reply);
        else context.print(`${textOf(reply)}\n`);
        return exitCodes.ok;
      });
    },
  );
}

function refuseWrong(request: object | undefined, strict: boolean): void {
  if (request === undefined) {
    if (strict)
      throw new MesozooError('BAD_ARGUMENT', '--strict needs a policy: policy fcfs --strict');
    return;
  }
  const { error } = policyRequests.set.safeParse(request);
  if (error !== undefined) throw new MesozooError('BAD_ARGUMENT', error.issues[0]!.message);
}

function textOf({ policy, strict }: PolicySetting): string {
  return strict ? `${policy}, strict` : policy;
}
