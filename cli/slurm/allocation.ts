/** How many nodes a job gets, which ones, and what of each. A node is an agent, and each gives the job the same. */
import type { AgentEntry } from '../../protocol/agents/agent-api.ts';
import { limits } from '../../protocol/core/limits.ts';
import type { Constraint } from '../../protocol/frameworks/constraints.ts';
import { refuse } from './call.ts';
import type { Options, Reader } from './getopt.ts';
import { count, countRange, hostList, mebibytes } from './values.ts';

export interface Allocation {
  readonly nodes: number;
  readonly tasks: number;
  /** Of each node; without `mem` where the job names none. */
  readonly resources: Amounts;
  readonly constraints: Constraint[];
}
type Amounts = Readonly<Record<string, number> & Record<'cpus' | 'gpus', number>>;

/**
 * On as few nodes as could hold it. Throws BAD_ARGUMENT where the agents never could; while there is none, or one of
 * unknown size is away, the job waits for what may come.
 */
export function allocationOf(
  options: Options,
  agents: readonly AgentEntry[],
  warn: (text: string) => void,
): Allocation {
  const wanted = agentsNamed(options, 'nodelist', agents);
  const excluded = agentsNamed(options, 'exclude', agents) ?? [];
  const constraints: Constraint[] = [
    ...(options.read('constraint', features) ?? []),
    ...(wanted ? [{ attribute: 'agentId', in: wanted }] : []),
    ...excluded.map((agentId) => ({ attribute: 'agentId', not: agentId })),
  ];
  const totals = agents
    .filter(
      ({ agentId, state }) =>
        state !== 'gone' && wanted?.includes(agentId) !== false && !excluded.includes(agentId),
    )
    .map(({ total }) => total as Amounts | undefined);
  for (const { name, value } of options.all)
    if (/^(gpus[\w-]*=|gres=(.*,)?gpu:)[^:,]*[a-z]/i.test(`${name}=${value}`))
      warn(
        `the type in --${name}=${value} is ignored: --constraint=gpu=TYPE chooses by an attribute of the agents`,
      );
  const on = (nodes: number): Allocation => {
    const tasks = options.read('ntasks', count) ?? nodes * (tasksPerNodeOf(options) ?? 1);
    return { nodes, tasks, constraints, resources: resourcesOf(options, nodes, tasks) };
  };
  const { least, most } = nodeCountsOf(options);
  for (let nodes = least; nodes <= Math.min(most, totals.length, limits.partsPerTask); nodes++) {
    const allocation = on(nodes);
    const fitting = totals.filter((total): total is Amounts => holds(total, allocation.resources));
    if (fitting.length >= nodes) return withWholeNodes(allocation, options, fitting);
  }
  if (agents.length === 0 || totals.includes(undefined)) return on(least);
  const needs = Object.entries(on(least).resources).filter(([, amount]) => amount > 0);
  return refuse(
    `Requested node configuration is not available: ${least} node(s) with ${needs.map((need) => need.join('=')).join(', ')}; sinfo -Nl shows what there is`,
  );
}

export function tasksPerNodeOf(options: Options): number | undefined {
  return options.read('ntasks-per-node', count) ?? options.read('tasks-per-node', count);
}

/** So many tasks on each node: the first ones have one more where it is not even. */
export function spread(tasks: number, nodes: number): number[] {
  return Array.from({ length: nodes }, (_, node) => Math.ceil((tasks - node) / nodes));
}

export function isCalled(
  { agentId, hostname }: { agentId?: string; hostname: string },
  name: string,
): boolean {
  return [agentId, hostname, hostname.split('.')[0]].includes(name);
}

function nodeCountsOf(options: Options): { least: number; most: number } {
  const tasks = options.read('ntasks', count);
  const perNode = tasksPerNodeOf(options);
  const nodes = options.read('nodes', countRange);
  const least = nodes?.least ?? (options.read('nodelist', hostList)?.length || 1);
  if (tasks === undefined) return { least, most: least };
  const needed = Math.ceil(tasks / (perNode ?? tasks));
  const most = Math.min(nodes?.most ?? tasks, tasks);
  if (needed > most) refuse(`${tasks} tasks do not fit on ${most} node(s) with ${perNode} on each`);
  return { least: Math.min(Math.max(least, needed), most), most };
}

function resourcesOf(options: Options, nodes: number, tasks: number): Amounts {
  const perNode = Math.ceil(tasks / nodes);
  const { gpu = 0, ...others } = options.read('gres', genericResources) ?? {};
  const gpus = Math.max(
    gpu,
    options.read('gpus-per-node', gpuCount) ?? 0,
    (options.read('gpus-per-task', gpuCount) ?? 0) * perNode,
    Math.ceil((options.read('gpus', gpuCount) ?? 0) / nodes),
  );
  const cpus = Math.max(
    (options.read('cpus-per-task', count) ?? 1) * (options.has('overcommit') ? 1 : perNode),
    (options.read('cpus-per-gpu', count) ?? 0) * gpus,
    options.read('mincpus', count) ?? 0,
  );
  const times: Readonly<Record<string, number>> = {
    mem: 1,
    'mem-per-cpu': cpus,
    'mem-per-gpu': gpus,
  };
  const memOption = options.last(...Object.keys(times))?.name ?? 'mem-per-cpu';
  if (times[memOption] === 0) refuse('--mem-per-gpu needs gpus: add --gpus');
  const mem = options.read(memOption, mebibytes);
  return {
    cpus,
    ...(mem !== undefined && { mem: mem * times[memOption]! }),
    gpus,
    disk: options.read('tmp', mebibytes) ?? 0,
    ...others,
  };
}

function holds(total: Amounts | undefined, resources: Amounts): boolean {
  return Object.entries(resources).every(([name, amount]) => amount <= (total?.[name] ?? 0));
}

/** `--exclusive` and `--mem=0` mean all that a node has: the job can count on that of the smallest. */
function withWholeNodes(
  allocation: Allocation,
  options: Options,
  totals: readonly Amounts[],
): Allocation {
  const all = (name: 'cpus' | 'mem') =>
    Math.floor(Math.min(...totals.map((total) => total[name]!)));
  const { resources } = allocation;
  const cpus = options.has('exclusive') ? all('cpus') : resources.cpus;
  return {
    ...allocation,
    resources: { ...resources, cpus, ...(resources.mem === 0 && { mem: all('mem') }) },
  };
}

function agentsNamed(
  options: Options,
  option: string,
  agents: readonly AgentEntry[],
): string[] | undefined {
  if (!options.get(option)) return undefined;
  return options.read(option, hostList)?.flatMap((name) => {
    const found = agents.filter((agent) => isCalled(agent, name));
    if (found.length === 0) refuse(`Invalid node name specified: ${name}; sinfo -N lists them`);
    return found.map(({ agentId }) => agentId);
  });
}

const features: Reader<Constraint[]> = {
  expected: 'attributes of agents, all of which must hold: ssd, or ssd&gpu=a100',
  read(text) {
    if (/[|[\]()*]/.test(text)) return undefined;
    return (text.match(/[^&,]+/g) ?? []).map((feature) => {
      const [attribute = '', equals] = feature.split('=');
      return equals === undefined ? { attribute, exists: true } : { attribute, equals };
    });
  },
};

const gpuCount: Reader<number> = {
  expected: 'a number',
  read: (text) => (/^([^:,]+:)?\d+$/.test(text) ? Number(text.split(':').at(-1)) : undefined),
};

const genericResources: Reader<Record<string, number>> = {
  expected: 'gpu:2, or NAME:COUNT',
  read(text) {
    const amounts: Record<string, number> = {};
    for (const one of text.toLowerCase() === 'none' ? [] : text.split(',')) {
      const [, name, amount = 1] = /^(\w+)(?::[^:]+)??(?::(\d+))?$/.exec(one) ?? [];
      if (name === undefined) return undefined;
      amounts[name] = Number(amount);
    }
    return amounts;
  },
};
