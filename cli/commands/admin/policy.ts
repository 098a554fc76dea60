/** `mesozoo policy`: shows or changes the scheduling policy of a running cluster. */
import { type Command, createArgument } from 'commander';
import {
  type PolicyName,
  type PolicySetting,
  policyNames,
  policyRequests,
} from '#protocol/cluster/role-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { formatDuration } from '#protocol/core/format.ts';
import { parseSecondsOption } from '../../core/arguments.ts';
import { addClusterOptions } from '../../core/options.ts';
import { printResult } from '../../core/print-result.ts';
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
    .option(
      '--half-life <time>',
      "after this time, half of a user's usage counts for fair share (initially: 1d)",
      parseSecondsOption,
    )
    .addHelpText(
      'after',
      `
fcfs      first come, first served; later requests may use resources that the first one cannot
lrf       the request that needs the smallest share of the cluster goes first
capacity  the role that has the smallest fraction of its guarantee goes first, as in YARN
drf       the role with the smallest weighted dominant share goes first, as in Mesos

Except under fcfs --strict, the users of a role take turns by what they hold and have used.
Changing the policy keeps running tasks, waiting requests and outstanding offers.

Examples:
  mesozoo policy
  mesozoo policy drf
  mesozoo policy fcfs --strict
  mesozoo policy --half-life 7d`,
    );
  addClusterOptions(command).action(
    async (policy: string | undefined, options: { strict?: boolean; halfLife?: number }) => {
      const { strict = false, halfLife } = options;
      const decay = halfLife === undefined ? {} : { halfLifeSeconds: halfLife };
      if (strict && policy === undefined)
        throw new MesozooError('BAD_ARGUMENT', '--strict needs a policy: policy fcfs --strict');
      const { error } = policyRequests.set.safeParse({
        policy: policy ?? 'fcfs',
        strict,
        ...decay,
      });
      if (error !== undefined) throw new MesozooError('BAD_ARGUMENT', error.issues[0]!.message);
      await runWithCluster(deps, command, async (context) => {
        const { call } = context.connection;
        const base =
          policy === undefined
            ? await call('policy.get', {})
            : { policy: policy as PolicyName, strict };
        const reply: PolicySetting =
          (policy ?? halfLife) === undefined
            ? base
            : await call('policy.set', { policy: base.policy, strict: base.strict, ...decay });
        return printResult(context, reply, `${formatPolicy(reply)}\n`);
      });
    },
  );
}

function formatPolicy({ policy, strict, halfLifeSeconds }: PolicySetting): string {
  const halfLife = halfLifeSeconds && `half-life ${formatDuration(halfLifeSeconds * 1000)}`;
  return [policy, strict && 'strict', halfLife].filter(Boolean).join(', ');
}
