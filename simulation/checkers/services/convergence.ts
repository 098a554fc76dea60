/** Describes how a service differs from what its user has asked for. Without faults, that must end. */
import type { Service } from '#actors/framework/services/model/records.ts';
import { canRunAs } from '#protocol/auth/accounts.ts';
import { SERVICES_PATH } from '#protocol/services/instance-znode.ts';
import { PER_AGENT } from '#protocol/services/service-spec.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { AgentNode } from '../../nodes/agent.ts';
import {
  getTaskId,
  hasEnded,
  isServing,
  type ServiceOracle,
} from '../../oracles/service-oracle.ts';
import type { VirtualProcess } from '../../processes/processes.ts';
import {
  CONFIG_FILE,
  type ServiceRecord,
  serviceEnvironment,
} from '../../records/service-records.ts';

/** The order of the items does not matter. */
type Comparison = [what: string, actual: readonly unknown[], expected: readonly unknown[]];

interface Observed {
  readonly oracle: ServiceOracle;
  readonly agents: readonly AgentNode[];
  readonly record: ServiceRecord;
  readonly live: readonly VirtualProcess[];
}

/** Returns the first difference, or undefined if the service has converged. */
export function findDivergence(
  oracle: ServiceOracle,
  agents: readonly AgentNode[],
  record: ServiceRecord,
): string | undefined {
  const live = oracle.listProcesses(record.name).filter(({ end }) => end === undefined);
  for (const [what, ...lists] of compareService({ oracle, agents, record, live })) {
    const [actual, expected] = lists.map((items) => items.map(String).sort().join(', '));
    if (actual !== expected) return `${record.name}: ${what}: [${actual}] instead of [${expected}]`;
  }
  return undefined;
}

function* compareService(observed: Observed): Generator<Comparison> {
  const { oracle, agents, record, live } = observed;
  const { name, state } = record;
  const service = oracle.getService(name);
  const kept = state === 'removed' ? [] : [name];
  yield ['record', service ? [name] : [], kept];
  if (state === 'active') yield* compareActive(observed, service!);
  else {
    yield ['state', [service?.chart.value ?? 'removed'], [state]];
    yield ['instances', [...live.map(getTaskId), ...oracle.listInstanceIds(name)], []];
  }
  const tasks = [...oracle.tasks].filter(
    ([, task]) => task.service === name && task.state && !hasEnded(task),
  );
  yield ['tasks', tasks.map(([taskId]) => taskId), live.map(getTaskId)];
  const serving = live.filter(isServing);
  yield [SERVICES_PATH, oracle.listChildren(SERVICES_PATH).filter((one) => one === name), kept];
  yield ['znodes', oracle.listDiscovered(name), serving.map(getTaskId)];
  const addresses = new Map(agents.map((agent) => [agent.name, agent.getAddress()]));
  for (const agent of agents) {
    const entry = agent.proxy.catalog.entries.find((one) => one.name === name);
    yield [`catalog of ${agent.name}`, entry ? [name] : [], kept];
    yield [
      `endpoints of ${agent.name}`,
      entry?.endpoints.map(({ id, address, ports }) => `${id} ${address}:${ports[0]}`) ?? [],
      serving.map(
        (one) => `${getTaskId(one)} ${addresses.get(one.hostname)}:${one.spec.env.PORT0}`,
      ),
    ];
  }
}

/** Faults may fail any deployment, so the tree says which version was the last to succeed. */
function* compareActive(
  { oracle, agents, record, live }: Observed,
  service: Service,
): Generator<Comparison> {
  const { name, count, config, finalRelease } = record;
  const { chart, version, cause } = service.deployments.at(-1)!;
  const outcomes = finalRelease ? ['succeeded'] : ['succeeded', 'rolledBack', 'failed'];
  if (!outcomes.includes(chart.value)) yield ['deployment', [chart.value], outcomes];
  yield ['count', [service.count], [count]];
  // An instance that is bound to an agent which the allocator rejects would wait for ever.
  const accepted = agents.filter(({ account }) => canRunAs(account, record.user));
  const acceptedIds = new Set<unknown>(accepted.map(({ process }) => process.actor?.agentId));
  const bound = service.agentIndexes.map(([agentId]) => agentId);
  yield ['bound agents', bound, bound.filter((agentId) => acceptedIds.has(agentId))];
  const { request, image, isUnresolved } = oracle.getVersion(
    name,
    service.stableVersion ?? version,
  );
  const release = finalRelease ?? request.env![serviceEnvironment.release]!;
  if (!release.startsWith('good') || isUnresolved) return;

  const read = (variable: string) => live.map(({ spec }) => spec.env[variable]);
  const repeat = (value: unknown) => live.map(() => value);
  const drained = oracle.listChildren(treePaths.maintenance);
  const open = accepted
    .filter(({ process }) => !drained.includes(process.actor!.agentId))
    .map((agent) => agent.name);
  const hosts = live.map(({ hostname }) => hostname);
  yield ['hosts', hosts, count === PER_AGENT ? open : hosts.filter((one) => open.includes(one))];
  if (count !== PER_AGENT) yield ['indexes', read('MESOZOO_INSTANCE'), [...Array(count).keys()]];
  yield ['serving', live.map(isServing), repeat(true)];
  yield ['state', [service.chart.value], ['healthy']];
  yield ['files', live.map(({ files }) => files.get(CONFIG_FILE)), repeat(config.file)];
  // A deployment that fails without a rollback leaves its ready instances, and scaling keeps them.
  if (chart.value !== 'failed' && cause !== 'scale') {
    yield ['releases', read(serviceEnvironment.release), repeat(release)];
    const images = live.map(({ spec }) =>
      spec.container?.kind === 'image' ? spec.container.image : undefined,
    );
    yield ['images', images, repeat(image?.digest)];
  }
  if (finalRelease) yield ['variables', read(serviceEnvironment.value), repeat(config.env)];
}
