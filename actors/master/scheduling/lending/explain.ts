/** Explains why a waiting request gets no loan, or that it could get one. */
import { countPorts, getAmount } from '#protocol/resources/resources.ts';
import type { QueueEntry } from '../allocator/request-queue.ts';
import type { Ledger, ResourcePool } from '../ledger/ledger.ts';
import type { LendingPass, Obstacle } from './lending-pass.ts';

/** The agent that is described is the one that comes closest to lending. */
const CLOSEST_FIRST: readonly (Obstacle | undefined)[] = [
  undefined,
  'resources',
  'paused',
  'image',
  'cpus',
];

/** Returns a sentence without its full stop, or undefined if lending is irrelevant to the request. */
export function explainLending(
  ledger: Ledger,
  pass: LendingPass,
  entry: QueueEntry,
): string | undefined {
  const isOptedIn = pass.isOptedIn(entry);
  if (entry.request.revocable === undefined || (!isOptedIn && ledger.loans.lenders.size === 0))
    return undefined;
  const pauseSeconds = Math.ceil(pass.getPauseMs(entry) / 1000);
  if (isOptedIn && pauseSeconds > 0)
    return `It borrows no idle cpus for ${pauseSeconds} s, because it has been revoked repeatedly`;
  const limiting = pass.findLimitingRole(entry);
  const byObstacle = Map.groupBy(ledger.openAgents(), (pool) => pass.findObstacle(entry, pool));
  const [lender] = limiting === undefined ? (byObstacle.get(undefined) ?? []) : [];
  if (lender !== undefined) {
    const where = `on idle cpus of ${lender.agent!.hostname}`;
    return isOptedIn
      ? `It can start as a revocable task, ${where}`
      : `With --revocable it could start now, ${where}`;
  }
  if (!isOptedIn) return undefined;
  if (limiting !== undefined)
    return `It borrows no idle cpus: the limits of role ${limiting.name} also count revocable tasks`;
  const obstacle = CLOSEST_FIRST.find((one) => byObstacle.has(one));
  if (obstacle === undefined) return undefined;
  const getLendable = ({ agentId }: ResourcePool) => ledger.loans.getEstimate(agentId)?.cpus ?? -1;
  const pool = byObstacle
    .get(obstacle)!
    .reduce((a, b) => (getLendable(b) > getLendable(a) ? b : a));
  const { hostname } = pool.agent!;
  return `It borrows no idle cpus: the nearest is ${hostname} (${describe(ledger, pass, entry, pool)})`;
}

function describe(
  { loans }: Ledger,
  pass: LendingPass,
  entry: QueueEntry,
  pool: ResourcePool,
): string {
  const obstacle = pass.findObstacle(entry, pool);
  if (obstacle === 'image') return 'it cannot run an image at idle priority';
  if (obstacle === 'paused')
    return 'it lends nothing for a moment, because it has ended or rejected a revocable task';
  if (obstacle === 'cpus') {
    const { cpus = 0, reason } = loans.getEstimate(pool.agentId) ?? {};
    return reason === undefined
      ? `${cpus} of its allocated cpus are unused, and it has lent ${loans.sumOn(pool.agentId).cpus}`
      : `it lends nothing: ${reason}`;
  }
  const available = pass.getAvailable(pool, entry.request);
  const getLeft = (name: string) =>
    name === 'ports' ? countPorts(available.ports) : getAmount(available, name);
  const [name = 'mem', wanted = 0] =
    Object.entries(entry.group.requestClass.getRankResources(pool).resources).find(
      ([one, amount]) => one !== 'cpus' && getLeft(one) < amount,
    ) ?? [];
  return `${name}: ${wanted} wanted, ${getLeft(name)} available; only cpus are oversubscribed`;
}
