/** `mesozoo rotate`: replaces the secrets and CAs. The cluster does the work; the command watches. */
import { setTimeout as pause } from 'node:timers/promises';
import { type Command, Option } from 'commander';
import type { RotationView } from '#protocol/cluster/host-api.ts';
import { MesozooError, rewordError } from '#protocol/core/errors.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { listHosts, PATIENTLY } from '../cluster/host.ts';

const POLL_INTERVAL_MS = 300;
/** The hosts that hold up a phase are named after this many polls. */
const QUIET_POLLS = 30;

interface RotateOptions {
  readonly prepare?: boolean;
  readonly wait?: boolean;
}

export function addRotate(program: Command, deps: CommandDeps): void {
  const rotate = addClusterOptions(
    program
      .command('rotate')
      .description("replace the cluster's secrets, CAs and passwords while it runs"),
  )
    .option('--prepare', 'only add the new CAs and logins, so that clients can change beforehand')
    .addOption(
      new Option('--wait', 'start nothing; wait for a rotation that is under way').conflicts(
        'prepare',
      ),
    )
    .addHelpText(
      'after',
      `
Run it on a host with a coord or master. Tasks keep running. Clients that have stored a password or a CA
certificate need the new ones: hand those out after --prepare. A rotation that is under way is continued,
and Ctrl-C only stops waiting.

Examples:
  mesozoo rotate
  mesozoo rotate --prepare`,
    );
  rotate.action((options: RotateOptions) =>
    runWithCluster(deps, rotate, (context) => runRotation(context, options)),
  );
}

async function runRotation(context: Context, { prepare, wait }: RotateOptions): Promise<number> {
  const { connection } = context;
  const request = { prepare: prepare === true };
  // Without patience at first, because a cluster with --nats never has a supervisor that replies.
  if (wait)
    await listHosts(context).catch((error: Error) => {
      if (error instanceof MesozooError && error.missing === 'supervisor') throw error;
    });
  else await connection.call('host.rotate', request);
  const rotation = await waitForRotation(context);
  if (rotation.stale.length > 0)
    context.report(
      `these hosts were away, and will catch up when they return: ${rotation.stale.join(', ')}`,
    );
  if (context.json) context.printJson(rotation);
  else if (rotation.phase === 'prepared')
    context.print(
      'Old and new CAs and logins are valid. Distribute the new ones, and then run "mesozoo rotate".\n',
    );
  else
    context.print(
      'The secrets and CAs are rotated. The old ones are refused. Save a new backup.\n',
    );
  return exitCodes.ok;
}

async function waitForRotation(context: Context): Promise<RotationView> {
  for (let polls = 0, lastPhase = ''; ; polls++) {
    const { rotation } = await listHosts(context, PATIENTLY).catch((cause: unknown) => {
      if (!(cause instanceof MesozooError)) throw cause;
      const hint =
        'A rotation that has begun continues: run "mesozoo rotate --wait" on a host with a coord or master';
      throw rewordError(cause, `${cause.message}. ${hint}`);
    });
    if (rotation === undefined)
      throw new MesozooError(
        'BAD_REQUEST',
        'no rotation has begun: start one with "mesozoo rotate"',
      );
    const { phase, waitingFor } = rotation;
    if (phase === 'complete' || phase === 'prepared') return rotation;
    if (phase !== lastPhase) [polls, lastPhase] = [0, phase];
    if (polls === QUIET_POLLS)
      context.report(
        `${phase}: waiting for ${waitingFor.join(', ')}; run "mesozoo up" there and read its log, or remove the host with "mesozoo leave NAME"`,
      );
    await pause(POLL_INTERVAL_MS);
  }
}
