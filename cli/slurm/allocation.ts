/**
 * Computes a Slurm job's allocation: the number of nodes, their constraints, and the resources per
 * node. A node is an agent.
 */
import { getListedNodeName } from '#protocol/agents/host-names.ts';
import type { AgentEntry } from '#protocol/cluster/agent-api.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Constraint } from '#protocol/resources/constraints.ts';
import { countGpusOfModels, listGpuModels } from '#protocol/resources/gpu-models.ts';
import { failUsage } from './command.ts';
import { type Features, featureExpression, hasFeature, toConstraint } from './features.ts';
import { Options, type Reader } from './getopt.ts';
import { readOptionFile } from './job-options.ts';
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
  const { constraints, matching, eligible } = selectNodes(options, agents);
  const totals = eligible.map(({ total }) => total as Amounts | undefined);
  const allocateOn = (nodes: number): Allocation => {
    const perGpu = options.read('ntasks-per-gpu', count);
    const perNode = perGpu && perGpu * computeNodeResources(options, nodes, nodes).gpus;
    if (perNode === 0) failUsage('--ntasks-per-gpu needs gpus: add --gpus');
    const tasks =
      options.read('ntasks', count) ?? nodes * (getTasksPerNode(options) ?? perNode ?? 1);
    return { nodes, tasks, constraints, resources: computeNodeResources(options, nodes, tasks) };
  };
  const { min, max } = getNodeRange(options);
  for (const [nodes, candidates] of listChoices(eligible, min, max)) {
    const allocation = allocateOn(nodes);
    const fitting = candidates.filter(({ total }) => fits(total as Amounts, allocation.resources));
    // `--constraint=[a|b]` asks that all nodes have a, or that all have b. The master has no such
    // constraint, so we choose the first feature that enough nodes have, and require that one.
    for (const feature of nodes > 1 && matching.length > 0 ? matching : [undefined]) {
      const chosen = fitting.filter(
        ({ attributes }) => !feature || hasFeature(attributes, feature),
      );
      if (chosen.length < nodes) continue;
      if (feature !== undefined) constraints.push(toConstraint([feature]));
      const gpus = options.read('gpus', gpuCount) ?? 0;
      if (gpus % nodes !== 0)
        warn(
          `--gpus=${gpus} allocates ${nodes * allocation.resources.gpus} GPUs, because each of the ${nodes} nodes gets the same number`,
        );
      return withWholeNodes(
        allocation,
        options,
        chosen.map(({ total }) => total as Amounts),
      );
    }
  }
  // No choice fits. If there are fewer candidates than nodes, --nodelist may name only some of the
  // nodes, as in `-N 3 -w a`. We then complete the list and start over.
  const extended =
    min > totals.length && extendNodeList(options, agents, eligible, allocateOn(min));
  if (extended) return computeAllocation(extended, agents, () => undefined);
  if (agents.length === 0 || totals.includes(undefined)) return allocateOn(min);
  const needs = Object.entries(allocateOn(min).resources).filter(([, amount]) => amount > 0);
  const hasFailedGpus = eligible.some(({ fault }) => fault?.scope === 'gpus');
  return failUsage(
    `Requested node configuration is not available: ${min} node(s) with ${needs.map((need) => need.join('=')).join(', ')}; sinfo -Nl shows what there is${hasFailedGpus ? ', and sinfo -R which GPUs have failed' : ''}`,
  );
}

/** Yields each number of nodes with its candidates. Hosts that are down are the last resort. */
function* listChoices(eligible: readonly AgentEntry[], min: number, max: number) {
  for (const candidates of [eligible.filter((agent) => !isDown(agent)), eligible])
    for (let nodes = min; nodes <= Math.min(max, candidates.length, limits.ranksPerTask); nodes++)
      yield [nodes, candidates] as const;
}

function isDown({ downSinceMs }: AgentEntry): boolean {
  return downSinceMs !== undefined;
}

/**
 * A node list may name only some of a job's nodes. The master cannot require some agents and choose
 * the rest, so the idlest suitable ones are added to the list. Undefined if there are too few.
 */
function extendNodeList(
  options: Options,
  agents: readonly AgentEntry[],
  listed: readonly AgentEntry[],
  { nodes, resources }: Allocation,
): Options | undefined {
  const rest = options.all.filter(({ name }) => name !== 'nodelist' && name !== 'nodefile');
  const isListed = ({ agentId }: AgentEntry) => listed.some((one) => one.agentId === agentId);
  const countIdle = (agent: AgentEntry) => (isDown(agent) ? -1 : (agent.available?.cpus ?? 0));
  const others = selectNodes(new Options(rest), agents)
    .eligible.filter((agent) => !isListed(agent) && fits(agent.total as Amounts, resources))
    .sort((a, b) => countIdle(b) - countIdle(a));
  const ids = [...listed, ...others].slice(0, nodes).map(({ agentId }) => agentId);
  if (listed.length === 0 || ids.length < nodes) return undefined;
  return new Options([...rest, { name: 'nodelist', value: ids.join() }]);
}

/**
 * Applies `--nodelist`, `--exclude`, `--constraint` and the type of GPU. Throws BAD_ARGUMENT for a
 * node or a feature that does not exist. The totals of `eligible` count only the matching GPUs.
 */
export function selectNodes(
  options: Options,
  agents: readonly AgentEntry[],
): { constraints: Constraint[]; matching: readonly string[]; eligible: AgentEntry[] } {
  const included = resolveAgents(readHosts(options, 'nodelist', 'nodefile'), agents);
  const excluded = resolveAgents(readHosts(options, 'exclude'), agents) ?? [];
  const present = agents.filter(({ state }) => state !== 'gone');
  const clauses = readFeatureClauses(options);
  // The attributes of an agent without a total are not known yet.
  const mayHave = ({ attributes, total }: AgentEntry, feature: string) =>
    total === undefined || hasFeature(attributes, feature);
  const unknown = clauses.flat().find((each) => !present.some((agent) => mayHave(agent, each)));
  if (unknown !== undefined && present.length > 0)
    failUsage(
      `Invalid feature specification: no node has ${unknown}; sinfo -o ${unknown.startsWith('gpu=') ? '%G' : '%f'} lists them`,
    );
  const hostnames = mapUniqueHostnames(agents);
  const toSelector = (ids: string[]) =>
    ids.every((id) => hostnames.has(id))
      ? { attribute: 'hostname', in: [...new Set(ids.map((id) => hostnames.get(id)!))] }
      : { attribute: 'agentId', in: ids };
  return {
    constraints: [
      ...clauses.map(toConstraint),
      ...(included ? [toSelector(included)] : []),
      ...excluded.map((id) =>
        hostnames.has(id)
          ? { attribute: 'hostname', not: hostnames.get(id)! }
          : { attribute: 'agentId', not: id },
      ),
    ],
    matching: options.read('constraint', featureExpression)?.matching ?? [],
    eligible: present
      .filter(
        (agent) =>
          included?.includes(agent.agentId) !== false &&
          !excluded.includes(agent.agentId) &&
          clauses.every((clause) => clause.some((feature) => mayHave(agent, feature))),
      )
      .map((agent) => withMatchingGpus(agent, clauses)),
  };
}

/** Maps the id of a host's only agent to its hostname, which outlasts a new disk or a new join. */
function mapUniqueHostnames(agents: readonly AgentEntry[]): Map<string, string> {
  const hostnames = new Map<string, string>();
  for (const [hostname, all] of Map.groupBy(agents, (agent) => agent.hostname)) {
    const [first, second] = all.filter(({ state }) => state !== 'gone');
    // An agent has no `host` if it was started by hand, and not by a host's supervisor.
    if (first?.host === undefined || second !== undefined) continue;
    for (const { agentId } of all) hostnames.set(agentId, hostname);
  }
  return hostnames;
}

function withMatchingGpus(agent: AgentEntry, clauses: Features['clauses']): AgentEntry {
  const { attributes, total } = agent;
  if (total === undefined) return agent;
  const gpus = countGpusOfModels(total, listGpuModels(attributes), (model) =>
    clauses.every((clause) => clause.some((feature) => hasFeature(attributes, feature, [model]))),
  );
  return { ...agent, total: { ...total, gpus } };
}

/** What `--constraint` and the type of GPU require of a node. `gpu:a100:2` needs `gpu=a100`. */
export function readFeatureClauses(options: Options): Features['clauses'] {
  const types = ['gres', 'gpus', 'gpus-per-node', 'gpus-per-task'].flatMap((name) => {
    const pattern = name === 'gres' ? /(?:^|,)gpu:(?![^:,a-z]*(?:,|$))([^:,]+)/i : /^([^:,]+):/;
    const type = pattern.exec(options.get(name) ?? '')?.[1];
    if (type === undefined) return [];
    if (/(^|,)gpu:.*,gpu:/.test(options.get(name)!))
      failUsage(`--${name}=${options.get(name)}: a job can name only one type of GPU`);
    return [[`gpu=${type}`]];
  });
  return [...(options.read('constraint', featureExpression)?.clauses ?? []), ...types];
}

/** Reads the last of the options: a host list, or the path of a file with host lists. */
export function readHosts(options: Options, ...names: string[]): string[] | undefined {
  const option = options.last(...names);
  if (!option?.value) return undefined;
  if (option.name !== 'nodefile' && !option.value.includes('/'))
    return options.read(option.name, hostList);
  const hosts = hostList.read(readOptionFile(option).replace(/#.*/g, ''));
  return [...new Set(hosts?.length ? hosts : failUsage(`${option.value} lists no nodes`))];
}

export function getTasksPerNode(options: Options): number | undefined {
  const option = options.last('ntasks-per-node', 'tasks-per-node');
  return option && options.read(option.name, count);
}

/** Distributes tasks evenly over nodes. The first nodes get one more if there is a remainder. */
export function distributeTasks(tasks: number, nodes: number): number[] {
  return Array.from({ length: nodes }, (_, node) => Math.ceil((tasks - node) / nodes));
}

/**
 * Returns the agent under its node name. `host` keeps the name that the agents of a host share, and
 * `address` is the name or address to which jobs connect.
 */
export function toNodeNames(
  { hostname, alias }: { hostname: string; alias?: string | undefined },
  nodeName?: string,
) {
  const address = nodeName ?? alias ?? hostname;
  return { hostname: getListedNodeName(hostname, nodeName), host: hostname, alias, address };
}

/** A host's name matches all of its agents. */
export function matchesNodeName(
  node: { agentId?: string; hostname: string } & Partial<ReturnType<typeof toNodeNames>>,
  name: string,
): boolean {
  const { agentId, hostname, host = hostname, alias, address } = node;
  return [agentId, hostname, host, host.split('.')[0], alias, address].includes(name);
}

function getNodeRange(options: Options): { min: number; max: number } {
  const tasks = options.read('ntasks', count);
  const perNode = getTasksPerNode(options);
  const nodes = options.read('nodes', countRange);
  const min = nodes?.min ?? (readHosts(options, 'nodelist', 'nodefile')?.length || 1);
  if (tasks === undefined) {
    // `--gpus` counts for the whole job, and each node needs at least one.
    const gpus = options.read('gpus', gpuCount) ?? 0;
    return { min, max: Math.max(min, Math.min(gpus, nodes?.max ?? gpus)) };
  }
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
    options.has('ntasks')
      ? Math.ceil(perNode / (options.read('ntasks-per-gpu', count) ?? Infinity))
      : 0,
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
  const all = (name: 'cpus' | 'gpus' | 'mem') =>
    Math.floor(Math.min(...totals.map((total) => total[name]!)));
  const { resources } = allocation;
  const whole = options.has('exclusive') && { cpus: all('cpus'), gpus: all('gpus') };
  return {
    ...allocation,
    resources: { ...resources, ...whole, ...(resources.mem === 0 && { mem: all('mem') }) },
  };
}

function resolveAgents(
  names: readonly string[] | undefined,
  agents: readonly AgentEntry[],
): string[] | undefined {
  return names?.flatMap((name) => {
    const found = agents.filter((agent) =>
      matchesNodeName({ ...agent, ...toNodeNames(agent, agent.attributes.nodeName) }, name),
    );
    if (found.length === 0) failUsage(`Invalid node name specified: ${name}; sinfo -N lists them`);
    return found.map(({ agentId }) => agentId);
  });
}

export const gpuCount: Reader<number> = {
  expected: 'a number',
  read: (text) => (/^([^:,]+:)?\d+$/.test(text) ? Number(text.split(':').at(-1)) : undefined),
};

export const genericResources: Reader<Record<string, number>> = {
  expected: 'gpu:2, gpu:TYPE:2 or NAME:COUNT, with each name once; only GPUs have a type',
  read(text) {
    const amounts: Record<string, number> = {};
    for (const one of text.toLowerCase() === 'none' ? [] : text.split(',')) {
      // A last part without a letter is a count, and must not pass as a type.
      if (/:(?!\d+$)[^:a-z]*$/i.test(one)) return undefined;
      const [, name, type, amount = 1] = /^(\w+)(?::([^:]+))??(?::(\d+))?$/.exec(one) ?? [];
      if (name === undefined || Object.hasOwn(amounts, name)) return undefined;
      if (type !== undefined && name !== 'gpu') return undefined;
      amounts[name] = Number(amount);
    }
    return amounts;
  },
};
