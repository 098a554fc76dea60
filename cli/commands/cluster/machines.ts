/** `mesozoo invite` and `mesozoo machines`: further machines, and which there are. */
import type { Command } from 'commander';
import type { MachineReplies, MachineView } from '../../../protocol/cluster/machine-api.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { table } from '../../format/table.ts';

export function addInvite(program: Command, deps: CommandDeps): void {
  const invite = addClusterOptions(
    program.command('invite').description('print a line that makes another machine one of ours'),
  )
    .option('--coord', 'it runs a member of the quorum too')
    .option('--master', 'it runs a master too')
    .option(
      '--address <address>',
      "by which it reaches this one (default: this one's first address)",
    )
    .addHelpText(
      'after',
      `
The line holds for one machine and one hour. That machine runs an agent, and can speak for that agent only; with --coord
or --master it is trusted as this one is. Once a machine has joined, nobody connects without credentials.

Examples:
  mesozoo invite
  mesozoo invite --coord --master
  ssh gpu-1 "$(mesozoo invite)"`,
    );
  invite.action(({ coord, master, address }: Record<string, unknown>) =>
    runWithCluster(deps, invite, async (context) => {
      const { connection } = context;
      const reply = await connection.ask<MachineReplies['invite']>(
        connection.subjects.machine('invite'),
        { coord, master, address },
        { deadlineMs: limits.inviteDeadlineMs + 1_000, isSlow: true },
      );
      if (context.json) context.printJson(reply);
      else {
        context.note('Paste this on the other machine, within an hour; it holds for one machine:');
        context.print(`${reply.line}\n`);
      }
      return exitCodes.ok;
    }),
  );
}

export function addMachines(program: Command, deps: CommandDeps): void {
  const machines = addClusterOptions(
    program.command('machines').description('the machines of the cluster, and what each runs'),
  ).addHelpText('after', '\nExamples:\n  mesozoo machines\n  mesozoo machines --json');
  machines.action(() => runWithCluster(deps, machines, list));
}

export function askMachines({ connection }: Context): Promise<MachineReplies['list']> {
  return connection.ask(connection.subjects.machine('list'), {}, { repeatable: true });
}

async function list(context: Context): Promise<number> {
  const reply = await askMachines(context);
  const { machines, invitations } = reply;
  if (context.json) context.printJson(reply);
  else if (machines.length === 0) context.print('One machine. "mesozoo invite" brings in more.\n');
  else {
    context.print(
      table<MachineView>(
        [
          { title: 'MACHINE', value: ({ name }) => name },
          { title: 'ADDRESS', value: ({ address }) => address },
          { title: 'STATE', value: ({ state }) => state },
          { title: 'COORDS', value: ({ coords }) => coords.join(',') || undefined },
          { title: 'MASTERS', align: 'right', value: ({ masters }) => masters || undefined },
          { title: 'TASKS', align: 'right', value: ({ tasks }) => tasks },
          { title: 'AGENTS', value: ({ agents }) => agents.join(',') || undefined },
        ],
        machines,
      ),
    );
    if (invitations > 0) context.note(`Open invitations: ${invitations}`);
    for (const remark of remarksOn(machines)) context.note(remark);
  }
  return exitCodes.ok;
}

/** What is stuck, and which machine the cluster could not do without once somebody has begun to spread it. */
export function remarksOn(machines: readonly MachineView[]): string[] {
  const sum = (of: (machine: MachineView) => number) =>
    machines.reduce((total, machine) => total + of(machine), 0);
  const [coords, masters] = [sum((each) => each.coords.length), sum((each) => each.masters)];
  const isSpread = sum((each) => Math.min(1, each.coords.length + each.masters)) > 1;
  return machines.flatMap((machine) => {
    const { name, problem } = machine;
    const lost =
      2 * machine.coords.length >= coords
        ? 'no majority of coords is left; three machines with --coord bear the loss of any one'
        : machine.masters === masters && 'no master is left: mesozoo invite --master';
    return [
      ...(problem === undefined ? [] : [`${name} cannot leave yet: ${problem}`]),
      ...(isSpread && lost ? [`Without ${name} ${lost}.`] : []),
    ];
  });
}
