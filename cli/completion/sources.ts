/**
 * Completion sources: the candidates for each placeholder, from the cluster, the configuration file
 * or the shell.
 */

import { qualifyName } from '#protocol/auth/owned-names.ts';
import { actorKinds } from '#protocol/cluster/inspection-api.ts';
import { problemCodes } from '#protocol/cluster/problems.ts';
import { limits } from '#protocol/core/limits.ts';
import { isFinal, taskStates } from '#protocol/tasks/task-states.ts';
import { formatTaskNumber } from '#protocol/tasks/text/task-label.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { readConfigFile, resolveConfigPath } from '../core/config/config-file.ts';
import { formatState } from '../format/labels.ts';
import type { Candidate, CompletionTarget } from './target.ts';

/** Kinds of completion that the shell performs itself. */
export type ShellDirective = 'files' | 'directories' | 'commands';

export interface SourceResult {
  readonly candidates: readonly Candidate[];
  /** The word may continue, so the shell must not append a space. */
  readonly isOpen?: boolean;
}

export interface SourceDeps {
  readonly target: CompletionTarget;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Throws if the cluster is unreachable. */
  connect(): Promise<Connection>;
}

type Source = ShellDirective | ((deps: SourceDeps) => SourceResult | Promise<SourceResult>);

/** The user is waiting at the prompt, so a slow reply counts as none. */
const options = { deadlineMs: 600, retryTimeoutMs: 0 };
const TASKS_MAX = limits.listPage;

/** Keyed by the placeholder's name in the usage text. */
export const sources: Readonly<Record<string, Source>> = {
  task: (deps) => completeTasks(deps),
  tasks: (deps) => completeTasks(deps),
  'task-name': (deps) => completeTasks(deps, 'names'),
  states: () => toCandidates(taskStates.map((state) => formatState(state))),
  code: () => toCandidates(Object.keys(problemCodes)),
  queue: completeQueues,
  role: completeRoles,
  user: completeUsers,
  permission: () =>
    toCandidates(['submit', 'manage', 'docker', 'route', 'exceed-share', 'operate']),
  volume: completeVolumes,
  schedule: completeSchedules,
  function: (deps) => completeFunctions(deps, false),
  workflow: (deps) => completeFunctions(deps, true),
  service: completeServices,
  'config-key': completeConfigKeys,
  'secret-name': completeSecrets,
  zone: () => toCandidates(['UTC', ...Intl.supportedValuesOf('timeZone')]),
  agent: completeAgents,
  host: completeHosts,
  path: completeZnodes,
  actor: completeActors,
  coord: completeCoords,
  context: completeContexts,
  how: () => toCandidates(['pack', 'spread']),
  process: () => toCandidates(['coord', 'master', 'agent']),
  level: () => toCandidates(['debug', 'info', 'warn', 'error']),
  job: 'files',
  file: 'files',
  dir: 'directories',
  command: 'commands',
};

function toCandidates(values: readonly string[]): SourceResult {
  return { candidates: values.map((value) => ({ value })) };
}

async function completeTasks({ connect, target }: SourceDeps, kind = 'all'): Promise<SourceResult> {
  const { call } = await connect();
  const isLive = ['kill', 'hold', 'release', 'change', 'requeue', 'exec', 'stats'].includes(
    target.command.name(),
  );
  const request = {
    order: 'newest' as const,
    limit: TASKS_MAX,
    ...(isLive && { states: taskStates.filter((state) => !isFinal(state)) }),
  };
  const { tasks: found } = await call('task.list', request, options);
  const names = new Map<string, Candidate>();
  // The list is sorted newest first, and a name selects its newest task.
  for (const { name, state } of found)
    if (!names.has(name))
      names.set(name, { value: name, description: `newest is ${formatState(state)}` });
  const numbers = found.map((task) => ({
    value: formatTaskNumber(task),
    description: `${task.name} ${formatState(task.state)}`,
  }));
  return { candidates: kind === 'names' ? [...names.values()] : [...names.values(), ...numbers] };
}

async function completeQueues({ connect }: SourceDeps): Promise<SourceResult> {
  const { call } = await connect();
  const metrics = await call('metrics.get', {}, options);
  return {
    candidates: Object.entries(metrics.queues).map(([value, { waiting, running }]) => ({
      value,
      description: `${waiting} waiting, ${running} running`,
    })),
  };
}

async function completeSchedules({ connect }: SourceDeps): Promise<SourceResult> {
  const { call } = await connect();
  const page = await call('cron.list', { limit: limits.listPage }, options);
  return toCandidates(page.schedules.map(({ name }) => name));
}

async function completeFunctions(
  { connect }: SourceDeps,
  onlyWorkflows: boolean,
): Promise<SourceResult> {
  const { call, owner: reader } = await connect();
  const { functions } = await call('task.functions', {}, options);
  const offered = functions.filter(({ isWorkflow }) => isWorkflow || !onlyWorkflows);
  return toCandidates(offered.map(({ name, owner }) => qualifyName(name, owner, reader)));
}

async function completeServices({ connect }: SourceDeps): Promise<SourceResult> {
  const { call } = await connect();
  const { services } = await call('service.list', {}, options);
  return { candidates: services.map(({ name, state }) => ({ value: name, description: state })) };
}

async function completeConfigKeys({ connect }: SourceDeps): Promise<SourceResult> {
  const { call } = await connect();
  const { keys } = await call('config.list', {}, options);
  return toCandidates(keys.map(({ key }) => key));
}

async function completeHosts({ connect }: SourceDeps): Promise<SourceResult> {
  const { call } = await connect();
  const { hosts } = await call('host.list', {}, options);
  return toCandidates(hosts.map(({ name }) => name));
}

async function completeSecrets({ connect }: SourceDeps): Promise<SourceResult> {
  const { call } = await connect();
  const { secrets } = await call('secret.list', {}, options);
  return toCandidates(secrets.map(({ name }) => name));
}

async function completeVolumes({ connect }: SourceDeps): Promise<SourceResult> {
  const { call } = await connect();
  const page = await call('volume.list', { limit: limits.listPage }, options);
  return toCandidates(page.volumes.map(({ id, name, role }) => (role ? id : name)));
}

async function completeUsers({ connect }: SourceDeps): Promise<SourceResult> {
  const { call } = await connect();
  const page = await call('user.list', { limit: limits.listPage }, options);
  return toCandidates(page.users.map(({ name }) => name));
}

async function completeRoles({ connect }: SourceDeps): Promise<SourceResult> {
  const { call } = await connect();
  const page = await call('role.list', { limit: limits.listPage }, options);
  return {
    candidates: page.roles.map(({ role, waiting, tasks: running }) => ({
      value: role,
      description: `${waiting} waiting, ${running} running`,
    })),
  };
}

async function completeAgents({ connect, target }: SourceDeps): Promise<SourceResult> {
  const { call } = await connect();
  if (target.command.parent?.name() === 'agent') {
    const page = await call('cluster.agents', { limit: limits.listPage }, options);
    const isUndrain = target.command.name() === 'undrain';
    return {
      candidates: page.agents
        .filter(({ state, drain }) => (isUndrain ? drain !== undefined : state !== 'gone'))
        .map(({ agentId, hostname, state }) => ({
          value: agentId,
          description: `${hostname} ${state}`,
        })),
    };
  }
  const state = await call('cluster.state', {}, options);
  return {
    candidates: state.agents.map(({ agentId, hostname, state: agentState }) => ({
      value: agentId,
      description: `${hostname} ${agentState}`,
    })),
  };
}

async function completeCoords({ connect }: SourceDeps): Promise<SourceResult> {
  const { call } = await connect();
  const state = await call('cluster.state', {}, options);
  return {
    candidates: state.coords.map(({ id, role }) => ({ value: String(id), description: role })),
  };
}

/** Completes actor kinds and, after the dot, the ids that the cluster state lists for that kind. */
async function completeActors({ connect, target }: SourceDeps): Promise<SourceResult> {
  const [kind, id] = target.prefix.split('.');
  if (id === undefined) return { ...toCandidates(actorKinds), isOpen: true };
  const { call } = await connect();
  const state = await call('cluster.state', {}, options);
  const ids: Readonly<Record<string, readonly (string | number)[]>> = {
    coordinator: state.coords.map((coord) => coord.id),
    quiescence: state.coords.map((coord) => coord.id),
    master: [state.leader.masterId],
    retention: [state.leader.masterId],
    agent: state.agents.map(({ agentId }) => agentId),
    framework: state.frameworks.map(({ frameworkId }) => frameworkId),
  };
  return toCandidates((ids[kind ?? ''] ?? []).map((each) => `${kind}.${each}`));
}

/**
 * Completes the children of the path before the last slash. A unique match that has children stays
 * open.
 */
async function completeZnodes({ connect, target }: SourceDeps): Promise<SourceResult> {
  const { prefix, auth } = target;
  const slash = prefix.lastIndexOf('/');
  if (slash < 0)
    return prefix === '' ? { candidates: [{ value: '/' }], isOpen: true } : toCandidates([]);
  const { call } = await connect();
  const identity = auth === undefined ? {} : { auth: [{ scheme: 'digest' as const, auth }] };
  const listChildren = (path: string) =>
    call('znode.children', { path, linearizable: false, ...identity }, options);
  const parent = prefix.slice(0, slash);
  const { children } = await listChildren(parent === '' ? '/' : parent);
  const found = children
    .map((name) => `${parent}/${name}`)
    .filter((path) => path.startsWith(prefix));
  if (found.length !== 1) return { ...toCandidates(found), isOpen: true };
  const below = await listChildren(found[0]!);
  return { ...toCandidates(found), isOpen: below.children.length > 0 };
}

async function completeContexts({ target, env }: SourceDeps): Promise<SourceResult> {
  const location = resolveConfigPath(target.address.config, env);
  const config = location === undefined ? undefined : await readConfigFile(location.path);
  return {
    candidates: Object.entries(config?.contexts ?? {}).map(([value, { nats }]) => ({
      value,
      // Strip credentials from the addresses.
      description: [nats]
        .flat()
        .join(',')
        .replaceAll(/[^/,]*@/g, ''),
    })),
  };
}
