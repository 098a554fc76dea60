/** Decides which services and which ends of instances need attention, for the web UI and the CLI. */
import type { EndCause, InstanceEnd, ServiceSummary } from './service-views.ts';

/** Most severe first. */
export const serviceConditions = {
  crashLoop: { severity: 'fail', text: 'in a crash loop' },
  down: { severity: 'fail', text: 'down' },
  degraded: { severity: 'warn', text: 'degraded' },
  waiting: { severity: 'warn', text: 'waiting for instances' },
  failed: { severity: 'warn', text: 'a failed deployment' },
  awaitingPromotion: { severity: 'warn', text: 'awaiting promotion' },
} as const;
export type ServiceCondition = keyof typeof serviceConditions;

/** Returns what follows "the service" or "3 services": `is down`, `have a failed deployment`. */
export function formatCondition(condition: ServiceCondition, count = 1): string {
  const [singular, plural] = condition === 'failed' ? ['has', 'have'] : ['is', 'are'];
  return `${count === 1 ? singular : plural} ${serviceConditions[condition].text}`;
}

/** Returns the services that need attention by their condition, the most severe first. */
export function groupByCondition(
  services: readonly ServiceSummary[],
  nowMs: number,
): [ServiceCondition, ServiceSummary[]][] {
  const groups = Map.groupBy(services, (service) => assessService(service, nowMs));
  return (Object.keys(serviceConditions) as ServiceCondition[]).map((one) => [
    one,
    groups.get(one) ?? [],
  ]);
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
  if (ready + completed < desired) {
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
