/**
 * Computes a Slurm job's allocation: the number of nodes, their constraints, and the resources per
 * node. A node is an agent.
 */
import type { AgentEntry } from '../../protocol/cluster/agent-api.ts';
import { limits } from '../../protocol/core/limits.ts';
import type { Constraint } from '../../protocol/resources/constraints.ts';
import { failUsage } from './command.ts';
import type { Options, Reader } from './getopt.ts';
import { count, countRange, hostList, mebibytes } from './values.ts';

export interface Allocation {
  readonly nodes: number;
  readonly tasks: number;
  /** Per node. `mem` is absent if the job specifies none. */
  readonly resources: Amounts;
  readonly constraints: Constraint[];
}
type Amounts = Readonly<Record<string, number> & Record<'cpus' | 'gpus', number>>;

/**
 * Uses as few nodes as can hold the job. Throws BAD_ARGUMENT if the agents can never run it. While
 * there are no agents, or one of unknown size is offline, the job is accepted and waits.
 */
export function computeAllocation(
  options: Options,
  agents: readonly AgentEntry[],
  warn: (text: string) => void,
): Allocation {
  const included = resolveAgents(options, 'nodelist', agents);
  const excluded = resolveAgents(options, 'exclude', agents) ?? [];
  const constraints: Constraint[] = [
    ...(options.read('constraint', features) ?? []),
    ...(included ? [{ attribute: 'agentId', in: included }] : []),
    ...excluded.map((agentId) => ({ attribute: 'agentId', not: agentId })),
  ];
  const totals = agents
    .filter(
      ({ agentId, state }) =>
        state !== 'gone' && included?.includes(agentId) !== false && !excluded.includes(agentId),
    )
    .map(({ total }) => total as Amounts | undefined);
  for (const { name, value } of options.all)
    if (/^(gpus[\w-]*=|gres=(.*,)?gpu:)[^:,]*[a-z]/i.test(`${name}=${value}`))
      warn(
        `the type in --${name}=${value} is ignored: --constraint=gpu=TYPE chooses by an attribute of the agents`,
      );
  const allocateOn = (nodes: number): Allocation => {
    const tasks = options.read('ntasks', count) ?? nodes * (getTasksPerNode(options) ?? 1);
    return { nodes, tasks, constraints, resources: computeNodeResources(options, nodes, tasks) };
  };
  const { min, max } = getNodeRange(options);
  for (let nodes = min; nodes <= Math.min(max, totals.length, limits.ranksPerTask); nodes++) {
    const allocation = allocateOn(nodes);
    const fitting = totals.filter((total): total is Amounts => fits(total, allocation.resources));
    if (fitting.length >= nodes) return withWholeNodes(allocation, options, fitting);
  }
  if (agents.length === 0 || totals.includes(undefined)) return allocateOn(min);
  const needs = Object.entries(allocateOn(min).resources).filter(([, amount]) => amount > 0);
  return failUsage(
    `Requested node configuration is not available: ${min} node(s) with ${needs.map((need) => need.join('=')).join(', ')}; sinfo -Nl shows what there is`,
  );
}

export function getTasksPerNode(options: Options): number | undefined {
  return options.read('ntasks-per-node', count) ?? options.read('tasks-per-node', count);
}

/** Distributes tasks evenly over nodes. The first nodes get one more if there is a remainder. */
export function distributeTasks(tasks: number, nodes: number): number[] {
  return Array.from({ length: nodes }, (_, node) => Math.ceil((tasks - node) / nodes));
}

export function matchesNodeName(
  { agentId, hostname }: { agentId?: string; hostname: string },
  name: string,
): boolean {
  return [agentId, hostname, hostname.split('.')[0]].includes(name);
}

function getNodeRange(options: Options): { min: number; max: number } {
  const tasks = options.read('ntasks', count);
  const perNode = getTasksPerNode(options);
  const nodes = options.read('nodes', countRange);
  const min = nodes?.min ?? (options.read('nodelist', hostList)?.length || 1);
  if (tasks === undefined) return { min, max: min };
  const needed = Math.ceil(tasks / (perNode ?? tasks));
  const max = Math.min(nodes?.max ?? tasks, tasks);
  if (needed > max)
    failUsage(`${tasks} tasks do not fit on ${max} node(s) with ${perNode} on each`);
  return { min: Math.min(Math.max(min, needed), max), max };
}

function computeNodeResources(options: Options, nodes: number, tasks: number): Amounts {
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
  if (times[memOption] === 0) failUsage('--mem-per-gpu needs gpus: add --gpus');
  const mem = options.read(memOption, mebibytes);
  return {
    cpus,
    ...(mem !== undefined && { mem: mem * times[memOption]! }),
    gpus,
    disk: options.read('tmp', mebibytes) ?? 0,
    ...others,
  };
}

function fits(total: Amounts | undefined, resources: Amounts): boolean {
  return Object.entries(resources).every(([name, amount]) => amount <= (total?.[name] ?? 0));
}

/**
 * `--exclusive` and `--mem=0` request a whole node. The job is allocated the size of the smallest
 * suitable one.
 */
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

function resolveAgents(
  options: Options,
  option: string,
  agents: readonly AgentEntry[],
): string[] | undefined {
  if (!options.get(option)) return undefined;
  return options.read(option, hostList)?.flatMap((name) => {
    const found = agents.filter((agent) => matchesNodeName(agent, name));
    if (found.length === 0) failUsage(`Invalid node name specified: ${name}; sinfo -N lists them`);
    return found.map(({ agentId }) => agentId);
  });
}

const features: Reader<Constraint[]> = {
  expected: 'agent attributes that must all match: ssd, or ssd&gpu=a100',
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
