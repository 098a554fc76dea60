import type { DirectoryResult } from '#actors/client/system/bundled-framework.ts';
import type { Explanation, LaunchHost } from '#actors/client/system/launch-host.ts';
import type { Clock } from '#actors/ports/actor.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import type { PlanReply } from '#protocol/tasks/task-views.ts';
import { toResourceRequest } from '../lifecycle/translation.ts';
import { toLendingFields } from '../model/revocable.ts';
import type { Task } from '../model/task.ts';
import { summarizeDependencies, validateDependencies } from '../store/dependencies.ts';
import type { TaskStore } from '../store/task-store.ts';

export interface PlanDeps {
  readonly clock: Clock;
  readonly taskStore: TaskStore;
  readonly launches: LaunchHost;
}

/** Dry run: reports whether and where a request would run now. Throws NO_DEPENDENCY. */
export function planTask(
  { taskStore, launches, clock }: PlanDeps,
  { request, owner }: Pick<Task, 'request' | 'owner'>,
  directoryAgents?: readonly AgentId[],
): PlanReply {
  validateDependencies(taskStore, request);
  const requested = toResourceRequest({ request, owner }, directoryAgents);
  const found = launches.dryRun(requested, toLendingFields({ request }));
  return completePlan({ taskStore, clock }, request, found);
}

/** Adds what the task would wait for before it is queued. `found` says where it would run now. */
export function completePlan(
  { taskStore, clock }: Omit<PlanDeps, 'launches'>,
  request: Task['request'],
  found: Partial<Omit<PlanReply, 'runsNow' | 'number'>> & Pick<Explanation, 'would_run_on'>,
): PlanReply {
  const { dependencies, open, impossibleReason } = summarizeDependencies(taskStore, request);
  const { would_run_on: placement, summary = 'it would wait for its turn', ...rest } = found;
  const common = { runsNow: false, number: taskStore.nextNumber() };
  const blocked = { ...common, waitingFor: 'dependencies', dependencies } as const;
  if (impossibleReason !== undefined)
    return { ...blocked, summary: `it would never run: ${impossibleReason}` };
  if (open > 0)
    return {
      ...blocked,
      summary: `it would wait for ${open} of its dependencies; then ${summary}`,
    };
  if ((request.beginAtMs ?? 0) > clock.wallMs())
    return {
      ...common,
      waitingFor: 'begin',
      expectedStartMs: Math.max(request.beginAtMs!, rest.expectedStartMs ?? 0),
      ...(rest.expectedHosts && { expectedHosts: rest.expectedHosts }),
      summary: `it would wait for its begin time; now ${summary}`,
    };
  if (request.held === true)
    return {
      ...common,
      waitingFor: 'release',
      summary: `it would be held; once released, ${summary}`,
    };
  return { ...common, runsNow: placement !== undefined, summary, ...placement, ...rest };
}

/** Whether the task needs a host that could not look for its marker file, which must then stay. */
export function needsMarker(
  launches: LaunchHost,
  task: Pick<Task, 'request' | 'owner'>,
  found: DirectoryResult | undefined,
): boolean {
  if (found === undefined || found.isComplete) return false;
  return !launches.couldFit(toResourceRequest(task), found.agents);
}
