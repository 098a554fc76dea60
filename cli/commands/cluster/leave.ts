/** `mesozoo leave`: takes a machine out. The cluster does it; the command begins it and looks on. */
import { setTimeout as pause } from 'node:timers/promises';
import type { Command } from 'commander';
import type { MachineView } from '../../../protocol/cluster/machine-api.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { DataDirectory } from '../../../supervisor/config/data-directory.ts';
import { dataDirectoryOf } from '../../../supervisor/config/options.ts';
import { readEnrolment } from '../../../supervisor/hosts/join/enrolment.ts';
import { Doors } from '../../../supervisor/hosts/join/standing.ts';
import { markLeft } from '../../../supervisor/hosts/registry/left.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { plainTerminal } from '../../up/commands.ts';
import { stopCluster } from '../../up/down.ts';
import { askMachines } from './machines.ts';

const LOOK_MS = 300;

export function addLeave(program: Command, deps: CommandDeps): void {
  const leave = addClusterOptions(
    program.command('leave').description('take a machine out when its tasks have ended'),
  )
    .argument('[machine]', 'its name, for operators (default: this one)')
    .option('--now', 'its tasks are lost instead of being waited for')
    .option('--data <dir>', 'of this machine (default: .mesozoo)')
    .addHelpText(
      'after',
      `
The machine gets nothing new. When its tasks have ended its coords leave the quorum, its key is revoked, and it stops.
Output and volumes that lie there are out of reach from then on. Ctrl-C ends the waiting, not the leaving.

Examples:
  mesozoo leave
  mesozoo leave gpu-1
  mesozoo leave gpu-1 --now`,
    );
  leave.action((name: string | undefined, given: { now?: boolean; data?: string }) =>
    name === undefined
      ? leaveHere(dataDirectoryOf(given), given.now === true)
      : runWithCluster(deps, leave, (context) => leaveThere(context, name, given.now === true)),
  );
}

/** With the machine's certificate: it may take itself out, and nobody else. */
async function leaveHere(data: DataDirectory, now: boolean): Promise<void> {
  const terminal = plainTerminal();
  const enrolment = readEnrolment(data);
  if (enrolment?.hasLeft) return terminal.line(`${enrolment.name} has left its cluster already.`);
  if (enrolment === undefined || enrolment.servers.length === 0)
    throw new MesozooError(
      'NO_MACHINE',
      `no machine of several lies in ${data.path}: give --data DIR, or the name of another machine`,
    );
  const doors = new Doors(data, () => enrolment);
  const tell = changesTo(terminal.busy);
  for (let standing = await doors.ask('leave', { now }); standing.state !== 'left'; ) {
    await pause(LOOK_MS);
    try {
      standing = await doors.ask('standing', {});
      if (standing.state === 'left') break;
      const { tasks } = await doors.ask('agent', {});
      tell(whatIsLeft({ ...standing, tasks }));
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      if (error.code !== 'NO_MACHINE') tell(error.message);
    }
  }
  await stopCluster(data, { ...terminal, line: () => undefined });
  await markLeft(data);
  terminal.done('left', `${enrolment.name} is out of the cluster, and its key is revoked`);
}

async function leaveThere(context: Context, name: string, now: boolean): Promise<number> {
  const { connection } = context;
  await connection.ask(connection.subjects.machine('leave'), { name, now }, { repeatable: true });
  const tell = changesTo((text) => context.note(`${name}: ${text}`));
  for (;;) {
    await pause(LOOK_MS);
    const machine = (await askMachines(context)).machines.find((each) => each.name === name);
    if (machine?.state !== 'leaving') break;
    tell(whatIsLeft(machine));
  }
  if (context.json) context.printJson({ name, hasLeft: true });
  else context.print(`${name} has left, and its key is revoked\n`);
  return exitCodes.ok;
}

function whatIsLeft({
  tasks,
  problem,
}: Pick<MachineView, 'tasks' | 'problem'>): string | undefined {
  if (problem !== undefined || tasks === 0) return problem;
  return `waiting for ${tasks} ${tasks === 1 ? 'task' : 'tasks'} to end (--now does not wait)`;
}

function changesTo(tell: (text: string) => void): (text: string | undefined) => void {
  let told: string | undefined;
  return (text) => {
    if (text !== undefined && text !== told) tell(text);
    told = text;
  };
}
