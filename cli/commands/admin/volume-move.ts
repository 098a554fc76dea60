/** `mesozoo volume move`: starts the move of a volume, and follows it. The master does the work. */

import { type Command, Option } from 'commander';
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import type { VolumeView } from '#protocol/cluster/volume-api.ts';
import { formatMove, isMoveActive } from '#protocol/cluster/volume-usage.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { listAgents, requireAgents } from '../../core/agent-lookup.ts';
import type { Context } from '../../core/context.ts';
import { printResult } from '../../core/print-result.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { sanitize } from '../../format/sanitize.ts';
import { listVolumes } from '../../services/volumes.ts';

const POLL_INTERVAL_MS = 250;
const PROGRESS_INTERVAL_MS = 2_000;

export function addMove(volume: Command, deps: CommandDeps, argument: string): void {
  const command = volume
    .command('move')
    .description('move a volume, and the instances that use it, to another host')
    .argument('<volume>', argument)
    .option('--to <host>', 'host or agent to move it to')
    .addOption(
      new Option('--cancel', 'end the move, and keep the volume where it was').conflicts('to'),
    )
    .addHelpText(
      'after',
      `
The instances are stopped while the data is copied. Volumes that must stay together move together. The move goes on
if this command ends; repeat the command to follow it again.

Examples:
  mesozoo volume move db-data-0 --to n2
  mesozoo volume move db-data-0 --cancel`,
    );
  setAction(
    deps,
    command,
    async (context, name: string, options: { to?: string; cancel?: true }) => {
      const view = options.cancel
        ? await context.connection.call('volume.cancelMove', { name })
        : await move(context, name, options.to);
      const text = `${view.name} ${options.cancel ? 'stays' : 'is'} on ${getAgentName(view.agentId)}`;
      return printResult(context, view, `${sanitize(text)}\n`);
    },
  );
}

/** Returns the volume once it is on the target. Throws if the move is refused, fails or is cancelled. */
async function move(context: Context, name: string, host: string | undefined): Promise<VolumeView> {
  if (host === undefined)
    throw new MesozooError('BAD_ARGUMENT', 'name the target with --to HOST, or use --cancel');
  const agentId = await chooseAgent(context, name, host);
  const started = await context.connection.call('volume.move', { name, agentId });
  if (!isMoveActive(started.move)) return started;
  const others = (await listVolumes(context))
    .filter((one) => one.move?.id === started.move!.id && one.name !== started.name)
    .map((one) => one.name);
  if (others.length > 0) context.report(sanitize(`Moving with it: ${others.join(', ')}`));
  const view = await follow(context, started);
  if (view.agentId === agentId && view.move?.state === 'succeeded') return view;
  const outcome = view.move ? `the move ${formatMove(view.move)}` : 'its move has ended';
  const place = view.state === 'lost' ? 'lost' : `on ${getAgentName(view.agentId)}`;
  throw new MesozooError('VOLUME_NOT_MOVED', sanitize(`${view.name} is ${place} (${outcome})`));
}

/** Of a host's several agents, takes the one that has the volume or is getting it, or else the first active one. */
async function chooseAgent(context: Context, name: string, host: string): Promise<string> {
  const agents = requireAgents(await listAgents(context.connection, [host]), host);
  if (new Set(agents.map(({ hostname }) => hostname)).size > 1)
    throw new MesozooError('NO_AGENT', `"${host}" matches several hosts: see "mesozoo agent ls"`);
  const destinations = (agents.length > 1 ? await listVolumes(context) : [])
    .filter((one) => [one.id, one.name, one.qualifiedName].includes(name))
    .map((one) => (isMoveActive(one.move) ? one.move!.toAgentId : one.agentId));
  const chosen =
    agents.find(({ agentId }) => destinations.includes(agentId)) ??
    agents.find(({ state }) => state === 'active');
  return (chosen ?? agents[0]!).agentId;
}

/** Reports each step. Returns the volume when its move has ended, or its instances fail to start. */
async function follow(context: Context, started: VolumeView): Promise<VolumeView> {
  const { clock } = context.connection.ports;
  let shown = { step: '', atMs: 0 };
  for (let view = started; ; view = await findAgain(context, started)) {
    const { move } = view;
    if (!move || !isMoveActive(move) || (move.isStuck && move.state === 'starting')) return view;
    const step = `${move.state} ${move.message}`;
    const isDue =
      move.state === 'copying' && clock.monotonicMs() - shown.atMs >= PROGRESS_INTERVAL_MS;
    if (step !== shown.step || isDue) {
      context.report(sanitize(`${view.name} ${formatMove(move)}`));
      shown = { step, atMs: clock.monotonicMs() };
    }
    await new Promise<void>((resolve) => clock.after(POLL_INTERVAL_MS, resolve));
  }
}

/** The listing is paged by id, so it may miss the volume once, at the moment when that changes. */
async function findAgain(context: Context, { name, owner }: VolumeView): Promise<VolumeView> {
  const find = async () =>
    (await listVolumes(context))
      .filter((one) => one.name === name && one.owner === owner && one.role === undefined)
      .sort((a, b) => Number(a.state === 'lost') - Number(b.state === 'lost'))[0];
  const view = (await find()) ?? (await find());
  if (view !== undefined) return view;
  throw new MesozooError('NO_VOLUME', `the volume ${name} was removed, or its agent is gone`);
}
