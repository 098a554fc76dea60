/** `mesozoo agent ls|drain|undrain|unreserve|gone`: lists agents and takes them out of service. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Command } from 'commander';
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import {
  type AgentEntry,
  type AgentLosses,
  formatAgentReason,
} from '#protocol/cluster/agent-api.ts';
import { formatVolumeName } from '#protocol/cluster/volume-usage.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { formatDuration, pluralize } from '#protocol/core/format.ts';
import { findAgent, listAgents } from '../../core/agent-lookup.ts';
import { parseSecondsOption } from '../../core/arguments.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { printResult } from '../../core/print-result.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { listLendingColumns, listResourceColumns } from '../../format/agent-columns.ts';
import { createAgentFormatter } from '../../format/labels.ts';
import { sanitize } from '../../format/sanitize.ts';
import { formatTable } from '../../format/table.ts';
import { formatLocalTime } from '../../format/times.ts';

const agentArgument = 'agent name, hostname, id or id prefix';
const DRAIN_POLL_MS = 500;

interface DrainOptions {
  readonly within?: number;
  readonly wait?: true;
}

export function addAgent(program: Command, deps: CommandDeps): void {
  const agent = program
    .command('agent')
    .description('list, drain and remove agents')
    .addHelpText(
      'after',
      `
Examples:
  mesozoo agent ls
  mesozoo agent drain agent-2 --within 10m
  mesozoo agent undrain agent-2
  mesozoo agent gone agent-3`,
    );
  addList(agent, deps);
  addDrain(agent, deps);
  addUndrain(agent, deps);
  addUnreserve(agent, deps);
  addGone(agent, deps);
}

function addList(agent: Command, deps: CommandDeps): void {
  const command = agent
    .command('ls')
    .description('list all agents, including drained and gone ones')
    .addHelpText(
      'after',
      `
STATE is "draining" while tasks still run or may start on the agent, and "drained" afterwards. CPUS LENT appears
while cpus are allocated and unused: those that revocable tasks have borrowed, and the agent's estimate.
An agent is "unhealthy" while its health check fails. REASON says why, and names failed GPUs.

Examples:
  mesozoo agent ls
  mesozoo agent ls --json | jq '.[] | select(.state == "drained") | .agentId'`,
    );
  setAction(deps, command, async (context) => {
    const agents = await listAgents(context.connection);
    return printResult(context, agents, formatAgentsTable(agents, nowMs(context)));
  });
}

function addDrain(agent: Command, deps: CommandDeps): void {
  const command = agent
    .command('drain')
    .description('stop scheduling new tasks on an agent')
    .argument('<agent>', agentArgument)
    .option(
      '--within <time>',
      'kill tasks that are still running after this time: 0, 90s, 10m, 1h',
      parseSecondsOption,
    )
    .option('--wait', "return when the agent's tasks have ended, apart from instances of services")
    .addHelpText(
      'after',
      `
Tasks killed by --within keep their queue position and run elsewhere; the attempt does not count. The agent stays
drained, even across restarts of the agent or the master, until "mesozoo agent undrain".

Until the deadline, tasks whose time limit ends before it may still start. A drain without --within starts none.

Services move their instances to other agents. --within never takes a service below its minimum.

Examples:
  mesozoo agent drain agent-2
  mesozoo agent drain agent-2 --within 10m`,
    );
  setAction(deps, command, async (context, word: string, { within, wait }: DrainOptions) => {
    const more = within === undefined ? {} : { withinSeconds: within };
    const found = await changeAgent(context, 'drain', word, more);
    if (!context.json)
      context.print(
        `${sanitize(getAgentName(found.agentId))} ${formatDrainStatus(found, context)}\n`,
      );
    if (wait) await waitUntilDrained(context, found);
    return exitCodes.ok;
  });
}

/** An instance may be unable to leave, for example for its volume, so none is waited for. */
async function waitUntilDrained({ connection }: Context, first: AgentEntry): Promise<void> {
  let agent = first;
  // A new leader does not know the tasks of an agent that has not registered with it yet.
  while (
    agent.state === 'unreachable' ||
    agent.drain?.acceptsTasks ||
    agent.attempts > (agent.serviceInstances ?? 0)
  ) {
    await sleep(DRAIN_POLL_MS);
    agent = await findAgent(connection, agent.agentId);
    if (agent.drain === undefined)
      throw new MesozooError(
        'BAD_REQUEST',
        `somebody has ended the drain of ${getAgentName(agent.agentId)}: drain it again`,
      );
  }
}

function addUndrain(agent: Command, deps: CommandDeps): void {
  const command = agent
    .command('undrain')
    .description('resume scheduling on a drained agent, or on one where tasks have failed in a row')
    .argument('<agent>', agentArgument)
    .addHelpText('after', '\nExamples:\n  mesozoo agent undrain agent-2');
  setAction(deps, command, async (context, word: string) => {
    const { agentId, state } = await changeAgent(context, 'undrain', word);
    if (!context.json)
      context.print(`${sanitize(getAgentName(agentId))} is back in service: ${state}\n`);
    return exitCodes.ok;
  });
}

function addGone(agent: Command, deps: CommandDeps): void {
  const command = agent
    .command('gone')
    .description('mark an agent as permanently gone; its tasks are lost immediately')
    .argument('<agent>', agentArgument)
    .option('--lose-volumes', "give up the data in the agent's volumes")
    .addHelpText(
      'after',
      `
Tasks that have attempts left run elsewhere. This cannot be undone: if the agent returns, it must kill its tasks and
gets no new ones. Start it with a new id instead. A singleton that it ran starts elsewhere, so make sure that its
process has ended. An agent that has volumes needs --lose-volumes; their services then wait until they are restored.

Examples:
  mesozoo agent gone agent-3`,
    );
  setAction(
    deps,
    command,
    async (context, word: string, { loseVolumes }: { loseVolumes?: true }) => {
      const gone = await changeAgent(context, 'gone', word, loseVolumes && { loseVolumes });
      if (!context.json)
        for (const line of describeLosses(gone)) context.print(`${sanitize(line)}\n`);
      return exitCodes.ok;
    },
  );
}

function* describeLosses({ agentId, lostVolumes = [], services }: AgentEntry & AgentLosses) {
  yield `${getAgentName(agentId)} is marked as gone`;
  if (services !== undefined) yield `Affected services: ${services.join(', ')}`;
  for (const volume of lostVolumes) {
    const name = formatVolumeName(volume);
    const wait = `: ${volume.services.join(', ')} waits until it is restored; "mesozoo status" has the commands`;
    yield `The volume ${name} is lost${volume.services.length > 0 ? wait : ''}`;
  }
}

function addUnreserve(agent: Command, deps: CommandDeps): void {
  const command = agent
    .command('unreserve')
    .description('release the resources that frameworks have reserved on an agent for a role')
    .argument('<agent>', agentArgument)
    .argument('<role>', 'role of the reservation')
    .addHelpText(
      'after',
      `
Use this for reservations that a framework has left behind. "mesozoo agent ls --json" lists the reservations.

Examples:
  mesozoo agent unreserve agent-2 databases`,
    );
  setAction(deps, command, async (context, word: string, role: string) => {
    const { agentId } = await changeAgent(context, 'unreserve', word, { role });
    if (!context.json)
      context.print(
        `${sanitize(getAgentName(agentId))} has nothing reserved for ${sanitize(role)}\n`,
      );
    return exitCodes.ok;
  });
}

async function changeAgent(
  context: Context,
  name: 'drain' | 'undrain' | 'gone' | 'unreserve',
  word: string,
  more: { withinSeconds?: number; role?: string; loseVolumes?: true } = {},
): Promise<AgentEntry & AgentLosses> {
  const { connection } = context;
  const { agentId } = await findAgent(connection, word);
  const reply = await connection.call(`cluster.${name}`, { agentId, ...more });
  if (context.json) context.printJson(reply);
  return reply;
}

function formatDrainStatus(agent: AgentEntry, context: Context): string {
  const { attempts, drain, serviceInstances = 0 } = agent;
  if (attempts === 0 && !drain?.acceptsTasks) return 'is drained: no tasks are running';
  const parts = ['is draining'];
  const tasks = attempts - serviceInstances;
  if (tasks > 0)
    parts.push(`${pluralize(tasks, 'task')} ${formatTimeLeft(drain?.untilMs, context)}`);
  if (serviceInstances > 0)
    parts.push(
      `${pluralize(serviceInstances, 'service instance')} will stop as availability allows (see: mesozoo service status NAME)`,
    );
  if (drain?.acceptsTasks)
    parts.push('tasks whose time limit ends before the deadline may still start');
  return parts.join('; ');
}

function formatTimeLeft(untilMs: number | undefined, context: Context): string {
  if (untilMs === undefined) return 'may run to completion';
  const leftMs = untilMs - nowMs(context);
  return leftMs > 0 ? `may run for at most ${formatDuration(leftMs)}` : 'will be killed now';
}

function nowMs({ connection }: Context): number {
  return connection.ports.clock.wallMs();
}

function formatAgentsTable(agents: readonly AgentEntry[], now: number): string {
  return formatTable<AgentEntry>(
    [
      { title: 'AGENT', value: createAgentFormatter(agents) },
      { title: 'HOST', value: ({ hostname }) => hostname || undefined },
      { title: 'STATE', value: ({ state }) => state },
      {
        title: 'SINCE',
        value: ({ drain, fault, goneSinceMs, downSinceMs }) =>
          formatTime((drain ?? fault)?.sinceMs ?? goneSinceMs ?? downSinceMs),
      },
      { title: 'UNTIL', value: ({ drain }) => formatDeadline(drain?.untilMs, now) },
      ...listResourceColumns(agents),
      ...listLendingColumns(agents),
      { title: 'TASKS', align: 'right', value: ({ attempts }) => attempts },
      ...(agents.some(formatAgentReason) ? [{ title: 'REASON', value: formatAgentReason }] : []),
      {
        title: 'ATTRIBUTES',
        value: ({ attributes }) =>
          Object.entries(attributes)
            .map(([name, value]) => `${name}=${value}`)
            .join(',') || undefined,
      },
    ],
    agents,
  );
}

function formatTime(atMs: number | undefined): string | undefined {
  return atMs === undefined ? undefined : formatLocalTime(atMs);
}

function formatDeadline(untilMs: number | undefined, now: number): string | undefined {
  if (untilMs === undefined) return undefined;
  return untilMs > now
    ? `${formatTime(untilMs)} (in ${formatDuration(untilMs - now)})`
    : formatTime(untilMs);
}
