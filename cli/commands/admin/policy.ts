/** `mesozoo policy`: shows or changes the scheduling policy of a running cluster. */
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
    .description('show or change the scheduling policy')
    .addArgument(
      createArgument('[policy]', 'the new policy; omit it to show the current one').choices(
        policyNames,
      ),
    )
    .option('--strict', 'with fcfs: no request may overtake the first waiting one')
    .addHelpText(
      'after',
      `
fcfs      first come, first served; later requests may use resources that the first one cannot
lrf       the request that needs the smallest share of the cluster goes first
capacity  the role that has the smallest fraction of its guarantee goes first, as in YARN
drf       the role with the smallest weighted dominant share goes first, as in Mesos

Changing the policy keeps running tasks, waiting requests and outstanding offers.

Examples:
  mesozoo policy
  mesozoo policy drf
  mesozoo policy fcfs --strict`,
    );
  addClusterOptions(command).action(
    async (policy: string | undefined, { strict = false }: { strict?: boolean }) => {
      const request = policy === undefined ? undefined : { policy, strict };
      validateRequest(request, strict);
      await runWithCluster(deps, command, async (context) => {
        const { subjects, request: send } = context.connection;
        const options = { idempotent: true };
        const reply =
          request === undefined
            ? await send<PolicyReplies['get']>(subjects.policy('get'), {}, options)
            : await send<PolicyReplies['set']>(subjects.policy('set'), request, options);
        if (context.json) context.printJson(reply);
        else context.print(`${formatPolicy(reply)}\n`);
        return exitCodes.ok;
      });
    },
  );
}

function validateRequest(request: object | undefined, strict: boolean): void {
  if (request === undefined) {
    if (strict)
      throw new MesozooError('BAD_ARGUMENT', '--strict needs a policy: policy fcfs --strict');
    return;
  }
  const { error } = policyRequests.set.safeParse(request);
  if (error !== undefined) throw new MesozooError('BAD_ARGUMENT', error.issues[0]!.message);
}

function formatPolicy({ policy, strict }: PolicySetting): string {
  return strict ? `${policy}, strict` : policy;
}
