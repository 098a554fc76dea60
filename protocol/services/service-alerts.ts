/** Decides which services and which ends of instances need attention. */
import type { Problem } from '../cluster/problems.ts';
import type { Blocker, EndCause, InstanceEnd, ServiceSummary } from './service-views.ts';

/** Most severe first. */
export const serviceConditions = {
  crashLoop: { severity: 'fail', text: 'in a crash loop' },
  ended: { severity: 'fail', text: 'failed' },
  down: { severity: 'fail', text: 'down' },
  degraded: { severity: 'warn', text: 'degraded' },
  waiting: { severity: 'warn', text: 'waiting for instances' },
  failed: { severity: 'warn', text: 'a failed deployment' },
  awaitingPromotion: { severity: 'warn', text: 'awaiting promotion' },
} as const;
export type ServiceCondition = keyof typeof serviceConditions;

/** The states of machines/services/service.ts that degrade the cluster. */
const FAILING_STATES = ['degraded', 'crashLoop', 'failed'];

type AssessedService = ServiceSummary & { readonly condition: ServiceCondition };

/** One cause, with all the services that need attention because of it. */
export interface Incident {
  readonly cause: Blocker;
  /** Set if the cause is a service that needs attention itself. */
  readonly service: AssessedService | undefined;
  /** The other services, the most severe first. */
  readonly affected: readonly AssessedService[];
}

/** Groups the services that need attention by their first cause, the most severe first. */
export function listIncidents(services: readonly ServiceSummary[], nowMs: number): Incident[] {
  const groups = Map.groupBy(services, (service) => assessService(service, nowMs));
  const assessed = (Object.keys(serviceConditions) as ServiceCondition[]).flatMap((condition) =>
    (groups.get(condition) ?? []).map((service) => ({ ...service, condition })),
  );
  const byName = new Map(assessed.map((one) => [one.name, one]));
  const findService = ({ kind, name }: Blocker) =>
    kind === 'service' ? byName.get(name) : undefined;
  const findCause = ({ name }: ServiceSummary) => {
    let cause: Blocker = { kind: 'service', name };
    // We follow `blockedBy` to the first cause. Rollbacks can leave the dependencies of different
    // versions in a cycle, so we stop at a cause that we have seen.
    for (const seen = new Set<Blocker>(); !seen.has(cause);) {
      seen.add(cause);
      cause = findService(cause)?.blockedBy ?? cause;
    }
    return cause;
  };
  const byCause = Map.groupBy(assessed, (one) => formatCause(findCause(one)));
  return Array.from(byCause.values(), (group) => {
    const cause = findCause(group[0]!);
    const service = findService(cause);
    return { cause, service, affected: group.filter((one) => one !== service) };
  });
}

/** Returns a key, such as `volume/db-data-0`. */
function formatCause({ kind, name }: Blocker): string {
  return `${kind}/${name}`;
}

/** Returns one problem for each service that needs a person. `hostNames` is keyed by agent id. */
export function* listServiceProblems(
  services: readonly ServiceSummary[],
  hostNames: ReadonlyMap<string, string>,
  nowMs: number,
): Generator<Problem> {
  for (const incident of listIncidents(services, nowMs)) {
    const { cause, service, affected } = incident;
    // Somebody has asked for the move. If it gets stuck, that is a problem of its own.
    if (cause.kind === 'move') continue;
    // A deployment that is merely under way needs nobody, nor do those that wait for it.
    const isUnderWay = service?.condition === 'waiting' && !service.isUnschedulable;
    if (service && !isUnderWay) yield toProblem(service);
    const host = cause.kind === 'agent' && hostNames.get(cause.name);
    const because = `, because the ${host ? `host ${host} is unavailable` : formatIncident(incident)}`;
    for (const one of affected)
      if (!isUnderWay || one.condition !== 'waiting')
        yield { ...toProblem(one, because), cause: host ? `host/${host}` : formatCause(cause) };
  }
}

function toProblem(service: AssessedService, because = ''): Problem {
  const { name, owner, state, condition, ready, desired } = service;
  const isFailing = FAILING_STATES.includes(state);
  const ofDeployment = condition === 'failed' ? 'DEPLOYMENT_FAILED' : 'DEPLOYMENT_WAITING';
  return {
    code: isFailing ? 'SERVICE_DEGRADED' : ofDeployment,
    severity: isFailing ? 'degraded' : 'warning',
    object: `service/${name}`,
    owner,
    message: `the ${formatCondition(service)} (${ready} of ${desired} ready)${because}`,
    remedy: `see "mesozoo service status ${name}"`,
  };
}

/** Returns what follows "the": `service db is down`, `agent a1 is unavailable`, with the agent's id. */
export function formatIncident({ cause: { kind, name }, service }: Incident): string {
  if (kind === 'agent') return `agent ${name} is unavailable`;
  if (kind === 'engine') return `agent ${name} has no running Docker engine`;
  if (kind === 'volume') return `volume ${name} is lost or full`;
  if (kind === 'move') return `volume ${name} is moving`;
  // The dependency has none of the conditions above, and yet its dependents wait for it.
  return service ? formatCondition(service) : `service ${name} blocks its dependents`;
}

function formatCondition({ name, isUnschedulable, ready, condition }: AssessedService): string {
  if (isUnschedulable && ready === 0 && condition !== 'crashLoop')
    return `service ${name} cannot be scheduled`;
  const verb = condition === 'failed' || condition === 'ended' ? 'has' : 'is';
  return `service ${name} ${verb} ${serviceConditions[condition].text}`;
}

/** As for failed tasks. */
const FAILURE_SHOWN_MS = 3_600_000;

/** Returns the service's most severe condition, or undefined if it needs no attention. */
export function assessService(
  {
    state,
    ready,
    completed = 0,
    desired,
    deploymentState,
    deploymentEndedAtMs = 0,
  }: ServiceSummary,
  nowMs: number,
): ServiceCondition | undefined {
  if (state === 'crashLoop') return 'crashLoop';
  if (state === 'failed') return 'ended';
  if (ready + completed < desired || state === 'degraded') {
    if (state === 'deploying') return 'waiting';
    return ready === 0 ? 'down' : 'degraded';
  }
  if (deploymentState === 'awaitingPromotion') return deploymentState;
  const hasFailed = deploymentState === 'failed' || deploymentState === 'rolledBack';
  const isRecent = nowMs - deploymentEndedAtMs < FAILURE_SHOWN_MS;
  return hasFailed && isRecent && desired > 0 ? 'failed' : undefined;
}

const PLANNED_CAUSES: readonly EndCause[] = [
  'update',
  'restart',
  'rollback',
  'scale',
  'stop',
  'drain',
  'move',
  'replaced',
];
const ENDS_SHOWN_MAX = 10;

/** Whether the instance ended because somebody asked for a change, and without being killed. */
export function isPlannedEnd({ cause, signal }: InstanceEnd): boolean {
  return PLANNED_CAUSES.includes(cause) && signal !== 'SIGKILL';
}

/** Returns the ends that a summary has room for, by index. It prefers unplanned and recent ones. */
export function selectEnds(ends: readonly InstanceEnd[]): InstanceEnd[] {
  return ends
    .toSorted((a, b) => Number(isPlannedEnd(a)) - Number(isPlannedEnd(b)) || b.atMs - a.atMs)
    .slice(0, ENDS_SHOWN_MAX)
    .sort((a, b) => a.index - b.index);
}

/** Falls back to the cause for a caller who may not see the message. */
export function formatEnd({ message, cause }: InstanceEnd): string {
  return message ?? cause.replace(/[A-Z]/, (letter) => ` ${letter.toLowerCase()}`);
}
