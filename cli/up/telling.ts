/** What the supervisor says of the cluster, in words for people. */
import { relative } from 'node:path';
import type { PartDeath } from '../../supervisor/children/part.ts';
import type { Cluster } from '../../supervisor/cluster.ts';
import { addressLines, LOOPBACK } from '../../supervisor/config/member-ports.ts';
import { dataDirectoryOf, type UpOptions } from '../../supervisor/config/options.ts';
import type { Logins } from '../../supervisor/logins/logins.ts';
import type { ClusterSight } from '../../supervisor/nats/cluster-sight.ts';
import { pageLink } from '../format/page-link.ts';
import { type CommandPlace, usualCommand } from './command-link.ts';
import type { Terminal } from './terminal.ts';

/** Undefined while nobody leads. */
export function coordsDetail(
  { leadingCoord }: ClusterSight,
  cluster: Cluster | undefined,
): string | undefined {
  const count = cluster?.running().filter(({ name }) => name.startsWith('coord')).length;
  return leadingCoord && `${count} running, coord-${leadingCoord.member} leads`;
}

/** Undefined while nobody leads. */
export function mastersDetail(
  { leadingMaster }: ClusterSight,
  { masters }: UpOptions,
): string | undefined {
  if (leadingMaster === undefined) return undefined;
  const name = leadingMaster.id.split('-').slice(0, 2).join('-');
  return `${masters} running, ${name} leads (epoch ${leadingMaster.epoch})`;
}

export function agentsDetail({ agents }: ClusterSight): string {
  const sum = (of: (agent: (typeof agents)[number]) => number) =>
    agents.reduce((total, agent) => total + of(agent), 0);
  const [cpus, mem] = [sum(({ total }) => total.cpus), sum(({ total }) => total.mem)];
  const unlimited = ['mem', 'cpus', 'processes'].filter((name) =>
    agents.some(({ attributes }) => attributes[`limits.${name}`] === 'no'),
  );
  const caveat =
    unlimited.length === 0 ? '' : `; not limited: ${unlimited.join(', ')} (see the agent's log)`;
  return `${agents.length} registered, ${cpus} cpus, ${(mem / 1024).toFixed(1)} GiB of memory${caveat}`;
}

export function deathText(death: PartDeath): string {
  const why = death.why === undefined ? '' : ` (${death.why})`;
  const again =
    death.againInMs === undefined
      ? 'not started again, since it would only end again'
      : `started again in ${death.againInMs / 1000} s`;
  const times = death.inARow > 1 ? ` for the ${ordinal(death.inARow)} time in a row` : '';
  return `${death.part} ended${times}: ${death.how}${why}; ${again}; log: ${shown(death.log)}`;
}

/** Where the cluster is, and what to do with it. */
export function tellWhatNext(
  terminal: Terminal,
  options: UpOptions,
  cluster: Cluster | undefined,
  paths: { readonly data: string; readonly logs: string },
  command?: CommandPlace,
  logins?: Logins,
): void {
  const name = command?.name ?? usualCommand();
  const server =
    options.portOffset === 0 && options.nats === undefined ? '' : ` --nats ${cluster?.natsUrl}`;
  terminal.line();
  const port = cluster?.pagePorts.masters[0];
  // Only before a person's eyes: what a service prints goes to a journal that others read.
  const needsLogin = logins?.whyNotAnonymous !== undefined;
  const login = needsLogin && process.stdout.isTTY ? logins.local : undefined;
  const how =
    needsLogin && login === undefined ? `   ("${name} page" prints it with your login)` : '';
  if (port !== undefined)
    terminal.line(`Page   ${terminal.bold(pageLink(`localhost:${port}`, login))}${how}\n`);
  const clients = !needsLogin
    ? 'any client without credentials: mz.task.submit, …'
    : `other clients need what "${name} whoami --credentials" shows`;
  terminal.line(`NATS   ${cluster?.natsUrl}   (${clients})`);
  if (logins !== undefined) terminal.line(`Logins ${logins.inWords}`);
  if (cluster !== undefined)
    for (const line of [
      ...addressLines(cluster.memberPorts, cluster.memberHosts),
      mesosLine(cluster),
      ...metricsLines(cluster.pagePorts),
    ])
      terminal.line(line);
  terminal.line(`Logs   ${shown(paths.logs)}/`);
  if (command !== undefined) terminal.line(`Type   ${command.told}`);
  if (command?.toldOfSlurm !== undefined) terminal.line(`       ${command.toldOfSlurm}`);
  terminal.line();
  terminal.line('Try next, in another terminal:');
  // One word in single quotes: the shell of the task expands it, not the one it is pasted into.
  for (const [what, words] of [
    ['submit', ` -- 'echo "hello from $(hostname), in $PWD"'`],
    ['status', ''],
    ['zk ls', ' /mesozoo'],
  ])
    terminal.line(`  ${terminal.bold(`${name} ${what}${server}${words}`)}`);
  terminal.line();
  const down = `${name} down${options.data === '.mesozoo' ? '' : ` --data ${shown(paths.data)}`}`;
  terminal.line(
    terminal.dim(`${options.detach ? down : 'Ctrl-C'} stops the cluster; its data stay.`),
  );
}

/** The same on a machine that has joined a cluster. */
export function tellWhatNextOnJoined(
  terminal: Terminal,
  { name, isAgentOnly }: { readonly name: string; readonly isAgentOnly: boolean },
  paths: { readonly data: string; readonly logs: string },
  command?: CommandPlace,
): void {
  const data = paths.data === dataDirectoryOf({}).path ? '' : ` --data ${shown(paths.data)}`;
  terminal.line();
  terminal.line(`This machine is ${terminal.bold(name)}, and takes tasks.`);
  terminal.line(`Logs   ${shown(paths.logs)}/`);
  if (command !== undefined) terminal.line(`Type   ${command.told}`);
  if (isAgentOnly)
    terminal.line(
      'Commands here need your login: eval "$(ssh FIRST-MACHINE mesozoo whoami --env)"',
    );
  terminal.line(
    terminal.dim(
      `"mesozoo down${data}" stops it, "up" starts it again, "leave" takes it out of the cluster.`,
    ),
  );
}

function mesosLine({ pagePorts, memberPorts }: Cluster): string {
  const [first, ...others] = pagePorts.masters;
  const more = others.length === 0 ? '' : ` (and ${others.join(', ')})`;
  const coords = memberPorts.map(({ client }) => `${LOOPBACK}:${client}`).join(',');
  return `Mesos clients: http://${LOOPBACK}:${first}${more}, or zk://${coords}/mesos`;
}

function metricsLines({ masters, agents }: Cluster['pagePorts']): readonly string[] {
  const line = (of: string, [first, ...others]: readonly number[]) =>
    first === undefined
      ? []
      : [
          `Prometheus metrics of ${of}: http://${LOOPBACK}:${first}/metrics` +
            (others.length === 0 ? '' : ` (and ${others.join(', ')})`),
        ];
  return [...line('masters', masters), ...line('agents', agents)];
}

/** From here, unless that is longer. */
export function shown(path: string): string {
  const short = relative(process.cwd(), path);
  return short.startsWith('..') ? path : short;
}

/** 2nd, 3rd, 4th, 11th, 21st. */
function ordinal(count: number): string {
  const last = count % 100 > 10 && count % 100 < 14 ? 0 : count % 10;
  return `${count}${['th', 'st', 'nd', 'rd'][last] ?? 'th'}`;
}
