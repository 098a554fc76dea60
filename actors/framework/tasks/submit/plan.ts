import type { Clock } from '#actors/ports/actor.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import type { PlanReply } from '#protocol/tasks/task-views.ts';
import type { Scheduler } from '../../sdk/scheduler.ts';
import { toResourceRequest } from '../lifecycle/translation.ts';
import { toLendingFields } from '../model/revocable.ts';
import type { Task } from '../model/task.ts';
import { summarizeDependencies, validateDependencies } from '../store/dependencies.ts';
import type { TaskStore } from '../store/task-store.ts';

export interface PlanDeps {
  readonly clock: Clock;
  readonly taskStore: TaskStore;
  readonly scheduler: Scheduler;
}

/** Dry run: reports whether and where a request would run now. Throws NO_DEPENDENCY. */
export function planTask(
  { taskStore, scheduler, clock }: PlanDeps,
  { request, owner }: Pick<Task, 'request' | 'owner'>,
  onPlanned: (reply: PlanReply) => void,
  directoryAgents?: readonly AgentId[],
): void {
  validateDependencies(taskStore, request);
  const { dependencies, open, impossibleReason } = summarizeDependencies(taskStore, request);
  const respond = (reply: Omit<PlanReply, 'number'>) =>
    onPlanned({ ...reply, number: taskStore.nextNumber() });
  scheduler.explain(
    {
      request: {
        ...toResourceRequest({ request, owner }, directoryAgents),
        ...toLendingFields({ request }),
      },
    },
    (result) => {
      if (!result.ok) throw result.error;
      const {
        would_run_on: placement,
        summary = 'it would wait for its turn',
        ...rest
      } = result.reply;
      const blocked = { runsNow: false, waitingFor: 'dependencies', dependencies } as const;
      if (impossibleReason !== undefined)
        respond({
          ...blocked,
          summary: `it would never run: ${impossibleReason}`,
        });
      else if (open > 0)
        respond({
          ...blocked,
          summary: `it would wait for ${open} of its dependencies; then ${summary}`,
        });
      else if ((request.beginAtMs ?? 0) > clock.wallMs())
        respond({
          runsNow: false,
          waitingFor: 'begin',
          expectedStartMs: Math.max(request.beginAtMs!, rest.expectedStartMs ?? 0),
          ...(rest.expectedHosts && { expectedHosts: rest.expectedHosts }),
          summary: `it would wait for its begin time; now ${summary}`,
        });
      else if (request.held === true)
        respond({
          runsNow: false,
          waitingFor: 'release',
          summary: `it would be held; once released, ${summary}`,
        });
      else respond({ runsNow: placement !== undefined, summary, ...placement, ...rest });
    },
  );
}
