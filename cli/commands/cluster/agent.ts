/** `mesozoo agent ls|drain|undrain|unreserve|gone`: agents, and how they are taken out of use. */

import type { Command } from 'commander';
import type { AgentEntry, AgentReplies } from '../../../protocol/agents/agent-api.ts';
import { allAgents, findAgent } from '../../core/agent-lookup.ts';
import { seconds } from '../../core/arguments.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { foreignText } from '../../format/foreign-text.ts';
import { duration, mebibytes, round, table } from '../../format/table.ts';
import { localTime } from '../../format/times.ts';

const agentArgument = 'its id, the beginning of it, or its host';

export function addAgent(program: Command, deps: CommandDeps): void {
  const agent = program
    .command('agent')
    .description('agents: which there are, and how they are taken out of use')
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
    .description('all agents, with those that are drained or gone for good')
    .addHelpText(
      'after',
      `
STATE is "draining" while something still runs there, and "drained" when nothing does.

Examples:
  mesozoo agent ls
  mesozoo agent ls --json | jq '.[] | select(.state == "drained") | .agentId'`,
    );
  addClusterOptions(command).action(async () =>
    runWithCluster(deps, command, async (context) => {
      const agents = await allAgents(context.connection);
      if (context.json) context.printJson(agents);
      else context.print(agentsTable(agents, nowMs(context)));
      return exitCodes.ok;
    }),
  );
}

function addDrain(agent: Command, deps: CommandDeps): void {
  const command = agent
    .command('drain')
    .description('gives an agent nothing new; what runs there may end, or moves within a time')
    .argument('<agent>', agentArgument)
    .option('--within <time>', 'what still runs then is killed: 0, 90s, 10m, 1h', seconds)
    .addHelpText(
      'after',
      `
Tasks that are killed for it wait again at their old place and run elsewhere; the try does not count. It stays so, also
when the agent or the master starts again, until "mesozoo agent undrain".

Examples:
  mesozoo agent drain agent-2
  mesozoo agent drain agent-2 --within 10m`,
    );
  addClusterOptions(command).action(async (word: string, { within }: { within?: number }) =>
    runWithCluster(deps, command, async (context) => {
      const more = within === undefined ? {} : { withinSeconds: within };
      const found = await change(context, 'drain', word, more);
      if (!context.json)
        context.print(`${foreignText(found.agentId)} ${drainText(found, context)}\n`);
      return exitCodes.ok;
    }),
  );
}

function addUndrain(agent: Command, deps: CommandDeps): void {
  const command = agent
    .command('undrain')
    .description('gives a drained agent tasks again')
    .argument('<agent>', agentArgument)
    .addHelpText('after', '\nExamples:\n  mesozoo agent undrain agent-2');
  addClusterOptions(command).action(async (word: string) =>
    runWithCluster(deps, command, async (context) => {
      const { agentId, state } = await change(context, 'undrain', word);
      if (!context.json) context.print(`${foreignText(agentId)} is no longer drained: ${state}\n`);
      return exitCodes.ok;
    }),
  );
}

function addGone(agent: Command, deps: CommandDeps): void {
  const command = agent
    .command('gone')
    .description('an agent will never come back: what it ran is lost at once')
    .argument('<agent>', agentArgument)
    .addHelpText(
      'after',
      `
Tasks that have a try left run elsewhere. This cannot be taken back: when the agent comes all the same it must give up
what it runs, and gets nothing. Start it under another id.

Examples:
  mesozoo agent gone agent-3`,
    );
  addClusterOptions(command).action(async (word: string) =>
    runWithCluster(deps, command, async (context) => {
      const { agentId } = await change(context, 'gone', word);
      if (!context.json) context.print(`${foreignText(agentId)} is gone for good\n`);
      return exitCodes.ok;
    }),
  );
}

function addUnreserve(agent: Command, deps: CommandDeps): void {
  const command = agent
    .command('unreserve')
    .description('frees what frameworks have reserved on an agent for a role')
    .argument('<agent>', agentArgument)
    .argument('<role>', 'for which it is reserved')
    .addHelpText(
      'after',
      `
For what a framework has left behind. "mesozoo agent ls --json" tells what is reserved.

Examples:
  mesozoo agent unreserve agent-2 databases`,
    );
  addClusterOptions(command).action(async (word: string, role: string) =>
    runWithCluster(deps, command, async (context) => {
      const { agentId } = await change(context, 'unreserve', word, { role });
      if (!context.json)
        context.print(`${foreignText(agentId)} has nothing reserved for ${foreignText(role)}\n`);
      return exitCodes.ok;
    }),
  );
}

/** Each can be repeated without harm. */
async function change(
  context: Context,
  name: 'drain' | 'undrain' | 'gone' | 'unreserve',
  word: string,
  more: object = {},
): Promise<AgentEntry> {
  const { connection } = context;
  const { agentId } = await findAgent(connection, word);
  const reply = await connection.ask<AgentReplies[typeof name]>(
    connection.subjects.agents(name),
    { agentId, ...more },
    { repeatable: true },
  );
  if (context.json) context.printJson(reply);
  return reply;
}

function drainText({ attempts, drain }: AgentEntry, context: Context): string {
  if (attempts === 0) return 'is drained: nothing runs there';
  const what = attempts === 1 ? '1 task runs' : `${attempts} tasks run`;
  if (drain?.untilMs === undefined) return `gets nothing new; ${what} there until the end`;
  const leftMs = drain.untilMs - nowMs(context);
  return leftMs > 0
    ? `gets nothing new; ${what} there for ${duration(leftMs)} at most`
    : `gets nothing new; ${what} there, and will be killed now`;
}

function nowMs({ connection }: Context): number {
  return connection.ports.clock.wallMs();
}

function agentsTable(agents: readonly AgentEntry[], now: number): string {
  return table<AgentEntry>(
    [
      { title: 'AGENT', value: ({ agentId }) => agentId },
      { title: 'HOST', value: ({ hostname }) => hostname || undefined },
      { title: 'STATE', value: ({ state }) => state },
      {
        title: 'SINCE',
        value: ({ drain, goneSinceMs }) => timeText(drain?.sinceMs ?? goneSinceMs),
      },
      { title: 'UNTIL', value: ({ drain }) => leftText(drain?.untilMs, now) },
      {
        title: 'CPUS FREE',
        align: 'right',
        value: ({ available, total }) =>
          total && `${round(available?.cpus ?? 0, 2)} of ${round(total.cpus, 2)}`,
      },
      {
        title: 'MEM FREE',
        align: 'right',
        value: ({ available, total }) =>
          total && `${mebibytes(available?.mem ?? 0)} of ${mebibytes(total.mem)}`,
      },
      { title: 'RUNS', align: 'right', value: ({ attempts }) => attempts },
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

function timeText(atMs: number | undefined): string | undefined {
  return atMs === undefined ? undefined : localTime(atMs);
}

function leftText(untilMs: number | undefined, now: number): string | undefined {
  if (untilMs === undefined) return undefined;
  return untilMs > now ? `${timeText(untilMs)} (in ${duration(untilMs - now)})` : timeText(untilMs);
}
